# SPDX-License-Identifier: Apache-2.0
"""The adapter for Django, with threads."""
import sys
from pathlib import Path


def command(_directory, _build):
    return [sys.executable, str(Path(__file__).with_name("service.py"))]
