import logging
import math

from django.conf import settings

from sluice import Sluice

from .models import Order

log = logging.getLogger(__name__)
sluice = Sluice(settings.SLUICE_URL, startup_timeout=math.inf)


@sluice.handler("confirmations")
def confirm(message):
    order_id = message.json()["order"]
    log.info("Confirming order %d, attempt %d", order_id, message.delivery_count)
    Order.objects.filter(id=order_id).update(is_confirmed=True)
