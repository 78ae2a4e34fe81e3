import { language } from "../preferences";

const queues = {
  en: "Each queue serves one classic member. Members: {members}. Queues: {queues}, of which {busy_queues} have a lag.",
  zh: "每个队列只供一个经典成员使用。成员数：{members}。队列数：{queues}，其中 {busy_queues} 个有积压。",
};

const en = {
  broadcast: [
    "Each client of a broadcast group gets every message, and the lag is that of the slowest.",
    "More consumers cannot help. Give that client more threads.",
  ],
  channels: ["", ""],
  held_back: ["", "More consumers get nothing while the server holds messages back."],
  keys: ["", "More consumers or threads help only if a consumer holds more messages than it has threads."],
  queues: [
    queues.en,
    "More members cannot help. More threads in each can, unless its listener is ordered. Consumers that use POP or gRPC share all queues. More queues help only with new messages.",
  ],
  one_member: [
    "The client {holder} holds {held} of these messages. Members that have none: {idle}.",
    "More consumers cannot help. A simple consumer or HTTP caller should ask for fewer messages at a time. For push and POP consumers, lower the group's `--max-per-member`.",
  ],
  order: [
    "The other messages wait for earlier ones to keep their order.",
    "More consumers cannot help. Spread the messages over more message groups, or use `--order fair` if they need no order.",
  ],
  all_delivered: ["Consumers have already received all of these messages.", "More consumers would get only new ones."],
  members_with_queues: [
    queues.en,
    "More members help, up to one for each queue. So do more threads, unless the listener is ordered.",
  ],
  members_busy: [
    "Each member holds as much as it may, and the other messages wait on the server for the next one that has room.",
    "More consumers help. More threads help if all are at work. If some are idle, set `--max-per-member` to at least a consumer's number of threads.",
  ],
  unknown: ["", "More consumers or threads may help."],
};

const zh: typeof en = {
  broadcast: [
    "广播消费者组的每个客户端都会收到全部消息，积压以最慢的客户端为准。",
    "增加消费者没有帮助。请为该客户端增加线程。",
  ],
  channels: ["", ""],
  held_back: ["", "服务器暂缓投递期间，新增的消费者也收不到消息。"],
  keys: ["", "只有当某个消费者持有的消息多于其线程数时，增加消费者或线程才有帮助。"],
  queues: [
    queues.zh,
    "增加成员没有帮助。可以为每个成员增加线程，顺序监听器除外。使用 POP 或 gRPC 的消费者共享所有队列。增加队列只对新消息有帮助。",
  ],
  one_member: [
    "客户端 {holder} 持有其中的 {held} 条消息。没有消息的成员数：{idle}。",
    "增加消费者没有帮助。Simple 消费者或 HTTP 调用方应减少每次请求的消息数。对于 Push 和 POP 消费者，请调低消费者组的 `--max-per-member`。",
  ],
  order: [
    "为保证顺序，其余消息在等待更早的消息。",
    "增加消费者没有帮助。请把消息分散到更多消息组；如果不需要顺序，请使用 `--order fair`。",
  ],
  all_delivered: ["这些消息都已投递给消费者。", "新增的消费者只会收到新消息。"],
  members_with_queues: [queues.zh, "增加成员有帮助，最多每个队列一个。增加线程也有帮助，顺序监听器除外。"],
  members_busy: [
    "每个成员持有的消息都已达到上限，其余消息在服务器上等待下一个有空的成员。",
    "增加消费者有帮助。如果所有线程都在工作，增加线程也有帮助。如果有线程空闲，请把 `--max-per-member` 设为不小于单个消费者的线程数。",
  ],
  unknown: ["", "增加消费者或线程可能有帮助。"],
};

/** What follows the text and the remedy of a verdict on a group's pace, by its argument `limit`. */
export const limits: Partial<Record<string, string[]>> = language === "en" ? en : zh;
