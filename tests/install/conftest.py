# SPDX-License-Identifier: Apache-2.0
import pytest

from systems import Systems


@pytest.fixture(scope="session")
def systems():
    return Systems()
