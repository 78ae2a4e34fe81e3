"""Passes every gRPC call on to a server and loses answers that it is told to lose: what was asked for has happened, and the client does not know.

    relay.py HOST:PORT HOST:PORT     listens on the first, calls the second

One JSON object per line:
    < {"id":1, "lose":"SendMessage", "holding":"topic-7", "how":"cut"}    the next such answer, to a request that holds this text
    > {"id":1, "known":true}                                               from now on
    > {"id":1}                                                             it is lost
"cut": the client sees a broken connection at once; "silence": it hears nothing until its deadline. To lose "Telemetry" is to end the stream on which the
client said this text, and nothing else, as proxies do with a stream that is idle. That is done while a receive of the client waits at the server: between
two receives the server cannot tell it from a broken connection.
"""
import asyncio
import collections
import functools
import json
import os
import sys
import threading

import grpc

OPTIONS = [("grpc.max_receive_message_length", -1), ("grpc.max_send_message_length", -1), ("grpc.max_reconnect_backoff_ms", 200),
           ("grpc.initial_reconnect_backoff_ms", 100), ("grpc.min_reconnect_backoff_ms", 100), ("grpc.so_reuseport", 0)]
TELLING = threading.Lock()
TALKS = "Telemetry"  # the one method whose client goes on talking
LOOK_SECONDS = 0.2   # between two looks whether its stream is to end


class Relay(grpc.GenericRpcHandler):
    def __init__(self, target):
        self.channel = grpc.aio.insecure_channel(target, options=OPTIONS)
        self.orders = []  # the reader of standard input appends
        self.receives = collections.defaultdict(set)  # client id -> its calls that wait at the server

    def service(self, details):
        if details.method.startswith("/fulmar.stream."):
            return None  # UNIMPLEMENTED, so that our library falls back to the calls whose answers can be lost here
        return grpc.stream_stream_rpc_method_handler(functools.partial(self.relay, details.method))

    async def relay(self, method, requests, context):
        metadata = [(key, value) for key, value in context.invocation_metadata() if key.startswith("x-mq-") or key == "authorization"]
        talks = method.endswith("/" + TALKS)
        said = []
        if talks:
            requests = noted(requests, said)
        else:
            request = b"".join([part async for part in requests])
            requests = once(request)
        call = self.channel.stream_stream(method)(requests, timeout=context.time_remaining(), metadata=metadata)
        receives = self.receives[dict(metadata).get("x-mq-client-id")]
        try:
            if talks:
                await self.talk(call, context, said, receives)
                return
            if method.endswith("/ReceiveMessage"):
                receives.add(call)
            answers = [answer async for answer in call]
        except grpc.aio.AioRpcError as error:
            await context.abort(error.code(), error.details())
        finally:
            receives.discard(call)
            call.cancel()  # of no effect on one that has ended
        order = self.order_for(method.rpartition("/")[2], request, answers)
        if order:
            tell({"id": order["id"]})
            if order["how"] == "silence":
                await asyncio.sleep(3600)  # the client's deadline ends this
            await context.abort(grpc.StatusCode.UNAVAILABLE, "the connection was lost")
        for answer in answers:
            await context.write(answer)

    async def talk(self, call, context, said, receives):
        async def answer():
            async for one in call:
                await context.write(one)
        answering = asyncio.ensure_future(answer())
        try:
            while not answering.done():
                earlier = set(receives)
                await asyncio.wait([answering], timeout=LOOK_SECONDS)
                order = earlier & receives and self.order_for(TALKS, b"".join(said), None)
                if order:
                    tell({"id": order["id"]})
                    await context.abort(grpc.StatusCode.UNAVAILABLE, "the stream was idle")
            await answering
        finally:
            answering.cancel()

    def order_for(self, method, request, answers):
        if method == "ReceiveMessage" and len(answers) < 3:  # status and time: nothing came
            return None
        for order in self.orders:
            if order["lose"] == method and order["holding"].encode() in request:
                self.orders.remove(order)
                return order
        return None


def tell(message):
    with TELLING:
        print(json.dumps(message), flush=True)


async def noted(requests, said):
    async for part in requests:
        said.append(part)
        yield part


async def once(request):
    yield request


def read_orders(relay):
    for line in sys.stdin:
        order = json.loads(line)
        relay.orders.append(order)
        tell({"id": order["id"], "known": True})
    os._exit(0)


async def main(listen, target):
    relay = Relay(target)
    server = grpc.aio.server(options=OPTIONS)
    server.add_generic_rpc_handlers([relay])
    server.add_insecure_port(listen)
    await server.start()
    threading.Thread(target=read_orders, args=[relay], daemon=True).start()
    await server.wait_for_termination()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
