# SPDX-License-Identifier: Apache-2.0
"""The adapter for C, on libmicrohttpd and libcurl."""
from pathlib import Path

from ecosystem import call
from paths import TOP

LACKS = {"thread", "later"}  # A program in C passes its transaction by hand, so it has no context to lose.


def command(directory, build):
    flags = call("pkg-config", "--cflags", "--libs", "libpq", "libmariadb", "libmicrohttpd", "libcurl").split()
    program = Path(directory, "adapter")
    call("cc", "-std=c23", "-D_GNU_SOURCE", "-Wall", "-Werror", Path(__file__).with_name("adapter.c"), "-o", program,
         f"-I{TOP}/src/include", f"-I{build}/src/include", f"-L{build}/src/libtxcoord/.libs", "-ltxcoord-pg",
         "-ltxcoord-mysql", "-ltxcoord", *flags)
    return [str(program)]
