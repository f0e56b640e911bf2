"""Produces 0, 1, 2, ... to every partition with confluent-kafka until stdin closes. Prints each confirmed round."""
import select
import sys

from confluent_kafka import Producer

brokers, topic, partition_count = sys.argv[1:]
producer = Producer({"bootstrap.servers": brokers, "enable.idempotence": True, "linger.ms": 0})
failures = []


def on_delivery(error, message):
    if error is not None:
        failures.append(error)
    elif message.partition() == 0:
        print(message.value().decode(), flush=True)


count = 0
while not select.select([sys.stdin], [], [], 0.02)[0]:
    for partition in range(int(partition_count)):
        producer.produce(topic, str(count), partition=partition, on_delivery=on_delivery)
    count += 1
    producer.poll(0)
if producer.flush(120) > 0 or failures:
    sys.exit(f"Messages were not delivered: {failures[:5]}")
