# SPDX-License-Identifier: Apache-2.0
"""Starts the adapter for Node.js."""
from pathlib import Path

import nodejs

LACKS = ("thread",)  # A worker thread shares no pool, and the context follows all other asynchronous work.


def command(directory: Path, build: str) -> list[str]:
    return nodejs.command(directory, Path(__file__).with_name("service.ts"))
