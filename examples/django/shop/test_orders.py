import pytest

from .models import Order


@pytest.mark.django_db
def test_an_order_is_confirmed(client, sluice_jobs):
    response = client.post("/orders", {"item": "book"})
    order = Order.objects.get(id=response.json()["order"])
    assert not order.is_confirmed

    sluice_jobs.run()

    order.refresh_from_db()
    assert order.is_confirmed
