"""The columns of the table, and what a row is."""

import dataclasses
from collections.abc import Callable

PUSH, SIMPLE = "gRPC push", "gRPC simple"
JAVA, GO, ORDERED, LITE = "Java push", "Go push", "ordered", "lite pull"
STREAM, HTTP, MIXED = "stream", "HTTP", "mixed"
COLUMNS = {
    PUSH: "`PushConsumer` of the gRPC clients",
    SIMPLE: "`SimpleConsumer` of the gRPC clients",
    STREAM: "`Consume` of the [stream API](stream.md)",
    HTTP: "`/v1/receive` of the [calls over HTTP](http-messages.md)",
    JAVA: "`DefaultMQPushConsumer` of the classic Java client, with a concurrent listener",
    GO: "The push consumer of the classic Go client",
    ORDERED: "`DefaultMQPushConsumer` with an orderly listener",
    LITE: "`DefaultLitePullConsumer`, with `subscribe`",
    MIXED: "One group with a gRPC push consumer and a classic Java one",
}


@dataclasses.dataclass(frozen=True)
class Note:
    """Why a promise does not hold in some columns."""

    word: str
    columns: tuple
    text: str
    instead: Callable | None  # checks what happens there; None: the client has no call to try it with


def limit(columns, text, instead):
    return Note("limit", tuple(columns), text, instead)


def refused(columns, text, instead):
    return Note("refused", tuple(columns), text, instead)


@dataclasses.dataclass(frozen=True)
class Row:
    run: Callable  # takes a Cell; its docstring is the promise
    names: tuple  # the commands, options and choices that it is about
    topic: dict = dataclasses.field(default_factory=dict)  # settings, as for `fulmarctl apply`
    group: dict = dataclasses.field(default_factory=dict)
    notes: tuple = ()
    group_prefix: str = "g"
    shards: int = 0  # 0: a standalone server will do; else a cluster whose first shard has three replicas

    def note(self, column):
        return next((note for note in self.notes if column in note.columns), None)

    def test(self, column):
        note = self.note(column)
        return note.instead if note else self.run


class Section(list):
    def __init__(self, title):
        super().__init__()
        self.title = title

    def row(self, *names, **options):
        def register(function):
            self.append(Row(function, names, **options))
            return function

        return register


NO_FAILURES = limit([LITE], "A lite pull consumer cannot report a failure.", None)
