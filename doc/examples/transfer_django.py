#!/usr/bin/env python3
"""Moves 5 from an account in PostgreSQL to one in MariaDB with Django's models, wholly or not at all.

usage: transfer_django.py POSTGRESQL MARIADB [ENDPOINTS]

Each server is a URL such as mysql://root:secret@127.0.0.1:3306/bank, or a host or socket for the account app.
"""
import sys
from urllib.parse import unquote, urlsplit

import django
from django.conf import settings
from django.db import models, transaction
from django.db.models import F

import txcoord
import txcoord.django


def database(backend, server):
    entry = {"ENGINE": f"django.db.backends.{backend}"}
    if "://" not in server:
        return entry | {"HOST": server, "NAME": "bank", "USER": "app"}
    url = urlsplit(server)
    return entry | {"HOST": url.hostname, "PORT": url.port, "NAME": url.path.removeprefix("/"), "USER": url.username,
                    "PASSWORD": unquote(url.password or "")}


if __name__ == "__main__":
    settings.configure(DATABASES={"default": database("postgresql", sys.argv[1]),
                                  "other": database("mysql", sys.argv[2])})
    django.setup()
# This maps Django's names of the databases to those of the resource managers.
GLOBAL = {"default": "bank_pg", "other": "bank_my"}


class Account(models.Model):
    bal = models.BigIntegerField()

    class Meta:
        app_label = "bank"
        db_table = "acct"


def transfer(payer, payee, amount):
    debited = Account.objects.using("default").filter(id=payer).update(bal=F("bal") - amount)
    credited = Account.objects.using("other").filter(id=payee).update(bal=F("bal") + amount)
    if debited != 1 or credited != 1:
        raise Account.DoesNotExist("no such account")
    # The function runs once, when both databases have committed.
    transaction.on_commit(lambda: print(f"a transfer of {amount}: committed"))


def main():
    with txcoord.Client(sys.argv[3] if len(sys.argv) > 3 else None) as client:
        try:
            # After a deadlock or a lost connection, run calls the function again, in a new transaction.
            txcoord.django.run(client, GLOBAL, lambda: transfer(payer=1, payee=1, amount=5), timeout=10)
        except Account.DoesNotExist as error:
            sys.exit(f"rolled back: {error}")
        except txcoord.OutcomeUnknown as error:  # It may be committed, so another try could pay twice.
            sys.exit(f"{error.gtrid}: outcome unknown: do not repeat it, but ask txctl show")


if __name__ == "__main__":
    main()
