# SPDX-License-Identifier: Apache-2.0
"""The adapter for FastAPI, with asyncio."""
import sys
from pathlib import Path


def command(_directory, _build):
    return [sys.executable, str(Path(__file__).with_name("service.py"))]
