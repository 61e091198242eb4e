# SPDX-License-Identifier: Apache-2.0
"""A certificate for the database servers of a test."""
import shutil
import subprocess
from pathlib import Path


def make_certificate(directory: Path, *addresses: str) -> tuple[Path, Path]:
    """Returns the files of a certificate that is its own authority, and of its key."""
    certificate, key = directory / "databases.pem", directory / "databases.key"
    names = ",".join(f"IP:{address},DNS:{address}" for address in addresses)
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-days", "2", "-subj", "/CN=databases", "-addext", f"subjectAltName={names}", "-keyout", key,
                    "-out", certificate], check=True, capture_output=True)
    return certificate, key


def key_for(server, key: Path) -> str:
    """Returns a copy of the key that only this server's user can read."""
    copy = shutil.copy(key, server.folder)
    if server.user:
        shutil.chown(copy, server.user["user"])
    return copy
