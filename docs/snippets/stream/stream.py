# pip install grpcio-tools
# python -m grpc_tools.protoc -I protos --python_out=. --grpc_python_out=. \
#     fulmar/stream/v1/stream.proto apache/rocketmq/v2/definition.proto
# python stream.py
import queue
import time
import uuid

import grpc
from apache.rocketmq.v2 import definition_pb2 as v2
from fulmar.stream.v1 import stream_pb2 as pb
from fulmar.stream.v1 import stream_pb2_grpc

channel = grpc.insecure_channel("127.0.0.1:8081")
stub = stream_pb2_grpc.StreamServiceStub(channel)
METADATA = [("x-mq-client-id", f"example-{uuid.uuid4()}")]
TOPIC = "orders-python"


def pause_or_raise(error: grpc.RpcError) -> None:
    over_limit = ("fulmar-v2-code", "42900") in error.trailing_metadata()
    if error.code() != grpc.StatusCode.UNAVAILABLE and not over_limit:
        raise error
    time.sleep(0.2)


def publish(batches: list[pb.PublishRequest]) -> None:
    stored = 0
    while stored < len(batches):
        try:
            for response in stub.Publish(iter(batches[stored:]), metadata=METADATA):
                print("stored batch", response.sequence)
                stored += 1
        except grpc.RpcError as error:
            pause_or_raise(error)


def consume(count: int) -> None:
    unanswered: dict[int, pb.ConsumeRequest] = {}  # repeated on the next stream, or their messages would come again
    sequence = 0
    while count > 0 or unanswered:
        requests: queue.Queue[pb.ConsumeRequest | None] = queue.Queue()
        requests.put(pb.ConsumeRequest(subscribe=pb.Subscribe(topic=TOPIC, group="billing")))
        for request in unanswered.values():
            requests.put(request)
        responses = stub.Consume(iter(requests.get, None), metadata=METADATA)
        try:
            for response in responses:
                if response.HasField("batch") and count > 0:
                    for message in response.batch.messages:
                        print("received", message.body.decode())
                        count -= 1
                    sequence += 1
                    settle = pb.Settle(handle=response.batch.handle, sequence=sequence)
                    unanswered[sequence] = pb.ConsumeRequest(settle=settle)
                    requests.put(unanswered[sequence])
                if response.HasField("settled"):
                    del unanswered[response.settled.sequence]
                if count <= 0:
                    requests.put(None)  # the server answers the rest and ends the stream
        except grpc.RpcError as error:
            pause_or_raise(error)
        finally:
            responses.cancel()
            requests.put(None)


def order(number: int) -> v2.Message:
    return v2.Message(body=f"order {number}".encode(), system_properties={"message_id": uuid.uuid4().hex})


publish([pb.PublishRequest(topic=TOPIC, sequence=n, messages=[order(2 * n), order(2 * n + 1)]) for n in range(3)])
consume(6)
