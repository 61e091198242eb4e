#!/usr/bin/env python3
"""Sends the rows of the table "outbox" in bank_pg to Redis streams, each at least once.
See doc/guide/sagas-and-messages.md.

usage: outbox_relay.py REDIS_URL [ENDPOINTS]      start it twice: one relay works, and the other waits for the lock

For another broker, replace the function publish, and the client and its errors in main.  publish must return only when
the message is stored durably, and must fail after a time limit.  Only Redis is tested.

    Redis     appendonly yes and appendfsync always.  A failover to a replica can still lose messages.
    Kafka     acks=all, and a wait for the delivery report.  Only messages with the same key stay in order.
    RabbitMQ  A durable queue, persistent messages, the flag mandatory, and publisher confirms.
    NATS      JetStream with file storage, and a wait for its acknowledgement.
"""
import sys
import time

import redis

import txcoord

LOCK = "/bank/outbox"
BATCH = 100
IDLE_SECONDS = 0.2


def publish(broker, number, topic, body):
    """Returns only when the broker has stored the message, and raises an exception otherwise."""
    broker.xadd(topic, {"id": number, "body": body})


def relay_batch(client, broker):
    """Returns False if the outbox was empty."""
    # A row with a lower id can commit later.  So the relay remembers no position, and deletes only what it has read.
    select = f"SELECT id, topic, body FROM outbox ORDER BY id LIMIT {BATCH}"
    rows = txcoord.run(client, lambda tx: tx.execute("bank_pg", select).rows)
    if not rows:
        return False
    for number, topic, body in rows:
        publish(broker, number, topic, body)
    numbers = ", ".join(str(number) for number, _, _ in rows)
    txcoord.run(client, lambda tx: tx.execute("bank_pg", f"DELETE FROM outbox WHERE id IN ({numbers})"))
    return True


def relay(client, broker):
    with client.lock(LOCK) as lock:  # This waits while another relay works.
        print("relaying", flush=True)
        while lock.state == txcoord.LockState.HELD:
            if not relay_batch(client, broker):
                time.sleep(IDLE_SECONDS)


def main(url, endpoints=None):
    # Without a time limit, a relay that cannot reach the broker would keep the lock for ever.
    broker = redis.Redis.from_url(url, socket_timeout=10)
    with txcoord.Client(endpoints) as client:
        while True:
            try:
                relay(client, broker)
            except (txcoord.Error, redis.RedisError) as error:
                print(f"interrupted: {error}", flush=True)
                time.sleep(1)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) in (2, 3) else __doc__)
