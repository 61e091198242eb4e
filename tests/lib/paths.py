"""Where the tests find the source tree."""
import os

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
# A Python program that a test starts finds the same modules as the test with this PYTHONPATH.
PYTHONPATH = f"{TOP}/tests/lib:{TOP}/contrib/python"
