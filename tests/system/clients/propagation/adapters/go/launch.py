# SPDX-License-Identifier: Apache-2.0
"""Builds the adapter for Go."""
from pathlib import Path

import golang


def command(directory: Path, build: str) -> list[str]:
    return [str(golang.build(Path(directory, "adapter"), Path(__file__).with_name("main.go")))]
