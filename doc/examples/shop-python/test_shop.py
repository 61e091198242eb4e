import time

from fastapi.testclient import TestClient

from shop import app


def test_only_a_paid_order_is_stored(txcoord_endpoint):
    order = f"/orders/{time.time_ns()}"
    with TestClient(app) as shop:
        assert shop.put(order, json={"customer": 1, "item": "yacht", "price": 2_000_000}).status_code == 402
        assert shop.put(order, json={"customer": 1, "item": "tea", "price": 5}).status_code == 201
        assert shop.put(order, json={"customer": 1, "item": "tea", "price": 5}).status_code == 409
