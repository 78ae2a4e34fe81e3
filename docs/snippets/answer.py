# pip install rocketmq-python-client; then: python answer.py write CHANNEL, or: python answer.py read CHANNEL WORDS
import sys
import time

from rocketmq import ClientConfiguration, Credentials, LiteSimpleConsumer, Message, Producer
from rocketmq.v5.exception import LiteSubscriptionQuotaExceededException

configuration = ClientConfiguration("127.0.0.1:8081", Credentials())


def write(channel: str) -> None:
    producer = Producer(configuration, ("answers",))
    producer.startup()
    answer = "Fulmars spend most of their lives far out at sea."
    for word in answer.split():
        message = Message()
        message.topic, message.lite_topic, message.body = "answers", channel, word.encode()
        producer.send(message)
        time.sleep(0.3)  # as if a model were thinking
    producer.shutdown()


def read(channel: str, words: int) -> None:
    consumer = LiteSimpleConsumer("answers", configuration, "frontends", await_duration=1)
    consumer.startup()
    while True:
        try:
            consumer.subscribe_lite(channel)  # takes the channel over, at the group's position
            break
        except LiteSubscriptionQuotaExceededException:  # startup() does not wait for the server's settings
            consumer.receive(1, 10)  # gets nothing, but connects and waits a second
    while words > 0:
        for message in consumer.receive(1, 10) or []:
            words -= 1
            print(message.body.decode(), end=" " if words else "\n", flush=True)
            consumer.ack(message)  # moves that position
    consumer.shutdown()


if sys.argv[1] == "write":
    write(sys.argv[2])
else:
    read(sys.argv[2], int(sys.argv[3]))
