# SPDX-License-Identifier: Apache-2.0
"""The way of load.py that uses Django's models."""
import contextlib
import importlib
import os
from collections.abc import Iterator
from typing import Any

import django
from django.conf import settings
from django.db import connections, models, transaction

from load import PG, RMS, SERIALIZABLE, Step, Way, check_changed, check_prices, databases_of, options_of
from with_drivers import Psycopg

ALIASES = ("default", "other")
settings.configure(DATABASES={
    "default": {"ENGINE": "django.db.backends.postgresql", "NAME": "bank"},
    "other": {"ENGINE": "django.db.backends.mysql", "HOST": os.environ["BENCH_MY"], "NAME": "bank", "USER": "app"}})
django.setup()


class Account(models.Model):
    bal = models.BigIntegerField()

    class Meta:
        app_label, db_table = "bank", "acct"


class Item(models.Model):
    price = models.IntegerField()
    name = models.TextField()

    class Meta:
        app_label, db_table = "bank", "item"


class Django(Way):
    """psycopg 3 and mysqlclient.  The called service uses psycopg without the ORM."""

    def __init__(self, is_global: bool, accounts: range) -> None:
        super().__init__(is_global, accounts)
        self.service = Psycopg(is_global, accounts)
        self.client = self.service.client
        self.blocks: Any = is_global and importlib.import_module("txcoord.django")  # The import changes Django.

    def update(self, database: int, amount: int) -> None:
        account = Account.objects.using(ALIASES[database]).filter(id=next(self.accounts))
        check_changed(account.update(bal=models.F("bal") + amount))

    def select(self, database: int, count: int) -> None:
        first = next(self.accounts)
        items = Item.objects.using(ALIASES[database]).filter(id__gte=first, id__lt=first + count)
        check_prices((item.price for item in items), first, count)

    def undo(self, database: int, amount: int) -> None:
        with transaction.atomic(ALIASES[database]):
            self.update(database, amount)
            transaction.set_rollback(True, ALIASES[database])

    def call(self, database: int, count: int) -> None:
        self.service.answer_call(count)

    @contextlib.contextmanager
    def plain_block(self, kind: str, databases: list[int]) -> Iterator[None]:
        with contextlib.ExitStack() as blocks:
            for database in databases:
                blocks.enter_context(transaction.atomic(ALIASES[database]))
                if kind == "serializable":
                    connections[ALIASES[database]].cursor().execute(SERIALIZABLE)
            if kind == "locked":
                connections[ALIASES[PG]].cursor().execute(self.plain_lock)
            yield

    @contextlib.contextmanager
    def global_block(self, kind: str, databases: list[int]) -> Iterator[None]:
        names = {ALIASES[database]: RMS[database] for database in databases}
        with self.lock(self.client, kind) as lock:
            with (self.blocks.snapshot(self.client, names) if kind == "snapshot" else
                  self.blocks.atomic(self.client, names, guard=lock, **options_of(kind))):
                yield

    def transact(self, kind: str, steps: list[Step]) -> None:
        with (self.global_block if self.is_global else self.plain_block)(kind, databases_of(steps)):
            self.work(steps)
