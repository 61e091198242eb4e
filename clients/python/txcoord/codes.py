# SPDX-License-Identifier: Apache-2.0
"""Results and errors of the library, as txc_codes.h numbers them, and the choices of a transaction."""
import enum


class Code(enum.IntEnum):
    """Zero is success, positive an outcome that is not plainly "committed", negative an error."""

    OK = 0
    ROLLED_BACK = 1
    MIXED = 2
    HAZARD = 3
    UNKNOWN = 4
    PENDING = 5
    FORGOTTEN = 6
    EINVAL = -1
    ENOMEM = -2
    ETIMEDOUT = -3
    ECONN = -4
    ENOTA = -5
    EPROTO = -6
    EOVERLOAD = -7
    ELIMIT = -8
    ERM = -9
    EBRANCH = -10
    ENORM = -11
    ERMFAIL = -12
    ESESSION = -13
    ECALL = -14
    EREFUSED = -15
    ENOSPACE = -16
    ESTALE = -17
    ENOTLEADER = -18
    ECORRUPT = -19
    EIO = -20
    ELOCKED = -21
    ECONFIG = -22
    EFORKED = -23
    EVERSION = -24
    ECANCELED = -25
    ELOGLOSS = -26
    ENOTREADY = -27
    EFOREIGN = -28
    ECOUNT = -29
    EPERM = -30
    EMODE = -31
    ENOENTRY = -32
    ECONFLICT = -33
    ELOST = -34
    EROWS = -35
    ENULL = -36
    ETYPE = -37
    EDOWN = -38

    @classmethod
    def _missing_(cls, value: object) -> "Code":
        # A newer library may have codes that this package does not know: the number is kept.
        if not isinstance(value, int):
            raise ValueError(f"{value!r} is no code")
        code = int.__new__(cls, value)
        code._name_ = f"CODE_{value}"
        code._value_ = value
        return code


class Isolation(enum.IntEnum):
    """Of a transaction, at every resource manager."""

    DEFAULT = 0  # the resource manager's own
    READ_COMMITTED = 1
    REPEATABLE_READ = 2
    SERIALIZABLE = 3

    @classmethod
    def named(cls, name: str) -> "Isolation":
        """As SQL and the drivers spell them: "repeatable read"."""
        found = cls.__members__.get(name.upper().replace(" ", "_"))
        if found is None:
            raise ValueError(f"no isolation level: {name}")
        return found


class CommitReturn(enum.IntEnum):
    """When commit returns."""

    COMPLETED = 0  # every branch has applied the decision; if the wait ends first, a known decision is enough
    DECISION_LOGGED = 1  # the decision is durable
    ONLY_COMPLETED = 2  # as COMPLETED, but a wait that ends first raises OutcomeUnknown, and another commit waits on


class LockState(enum.IntEnum):
    """Of one acquisition of a lock."""

    HELD = 0  # no conflicting acquisition holds it at this moment
    UNCERTAIN = 1  # the lease has run out without an answer: stop the work; it may be held again
    LOST = 2  # or released; this is final

    def __bool__(self) -> bool:
        return self is LockState.HELD


class Mode(enum.IntEnum):
    """The protocol that commits a transaction."""

    TWO_PHASE = 0
    THREE_PHASE = 1

    @classmethod
    def named(cls, name: str) -> "Mode":
        """As the tools spell them: "2pc" or "3pc"."""
        names = {"2pc": cls.TWO_PHASE, "3pc": cls.THREE_PHASE}
        if name not in names:
            raise ValueError(f"mode is {name!r}, not one of {', '.join(names)}")
        return names[name]
