#!/usr/bin/env python3
"""Workers elect a leader.  Only the leader moves money from PostgreSQL to MariaDB, and all workers know its address.

usage: election.py ADDRESS [ENDPOINTS]      start it three times, with three addresses; then kill or stop the leader
"""
import asyncio
import sys

import txcoord.aio

LEADER = "/bank/leader"  # the name of the lock, and of the entry with the address


async def follow(client):
    async for entries in client.watch(LEADER):
        for entry in entries:
            print("there is no leader" if entry.deleted else f"the leader is {entry.text}", flush=True)


async def lead(client, lock, address):
    """Runs inside of the lock's block, so a leader that was paused and replaced cannot commit."""
    async def announce(tx):
        await tx.put_entry(LEADER, address, ephemeral=True)  # deleted when this worker's session has ended

    async def transfer(tx):
        debit = await tx.execute("bank_pg", "UPDATE acct SET bal = bal - $1 WHERE id = $2", (1, 1))
        credit = await tx.execute("bank_my", "UPDATE acct SET bal = bal + ? WHERE id = ?", (1, 1))
        if debit.affected != 1 or credit.affected != 1:
            raise LookupError("no such account")

    await txcoord.aio.run(client, announce, timeout=10)
    while True:
        await txcoord.aio.run(client, transfer, timeout=10)
        print(f"moved 1, with sequencer {lock.sequencer}", flush=True)
        await asyncio.sleep(0.2)


async def campaign(client, address):
    while True:
        try:
            async with client.lock(LEADER) as lock:  # waits until this worker is the leader
                await lead(client, lock, address)
        except txcoord.OutcomeUnknown as error:  # The next leader makes new transfers, and does not repeat this one.
            print(f"no longer the leader: outcome unknown for {error.gtrid}", flush=True)
        except txcoord.Error as error:  # the lock is lost, or a database is away
            print(f"no longer the leader: {error}", flush=True)
            await asyncio.sleep(1)


async def main(address, endpoints=None):
    async with txcoord.aio.Client(endpoints) as client:
        await asyncio.gather(follow(client), campaign(client, address))


if __name__ == "__main__":
    sys.exit(asyncio.run(main(*sys.argv[1:])) if len(sys.argv) in (2, 3) else __doc__)
