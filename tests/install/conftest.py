# SPDX-License-Identifier: Apache-2.0
import pytest

from systems import kept_systems


@pytest.fixture(scope="session")
def systems():
    with kept_systems() as made:
        yield made
