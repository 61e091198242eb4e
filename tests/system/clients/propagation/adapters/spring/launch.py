# SPDX-License-Identifier: Apache-2.0
"""Builds the adapter for Spring Boot, with the jars that Maven makes of txcoord."""
from pathlib import Path

import pytest

import ecosystem
import jvm

MARKS = [pytest.mark.environment("ecosystem")]


def command(directory: Path, build: str) -> list[str]:
    ecosystem.install_jars()
    return jvm.java(ecosystem.class_path(ecosystem.copy(Path(__file__).parent, directory)), "adapter.Adapter")
