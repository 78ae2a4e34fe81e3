const election = "副本会在几秒内完成选举；否则请查看各副本的日志。";
const startMissing =
  "请启动副本 {missing}。如果它们正在运行，请改为查询其中之一，因为此服务器可能已被隔离。仅当它们连同磁盘永久丢失时，才使用 `fulmar recover --help`。";
const told = "最近一次拒绝在 {ago} 秒前。客户端收到的错误：{error}";
const makeRoom = "请清理或扩容磁盘，之后会自动恢复。";
const withoutOffsets = "无法创建或修改主题和消费者组，分片也无法切换 Leader。";

/** Text and remedy for each code of the rules in services/insight, and of services/admin/problem_kinds.cc. */
export const findings: Record<string, [string, string]> = {
  suspended: ["此消费者组已暂停，不会收到任何消息。", "请在消费者就绪后恢复投递。"],
  no_consumers: [
    "此消费者组没有在线的消费者。",
    "请启动应用，并检查其接入点和消费者组名称。如果不再需要此组，请将其删除。",
  ],
  blocked: [
    "{topic} 在 {shard} 上队列 {queue} 中位点为 {offset} 的消息消费失败、已暂停或未被确认（第 {attempt} 次），为保持顺序，后续消息都在等待。",
    "请修复消费者，或跳过这条消息。",
  ],
  unacknowledged: [
    "客户端 {client} 收到 {topic} 的一条消息已有 {duration}，仍未确认；它共持有 {messages} 条。",
    "它可能卡住了，也可能本就需要这么久；Push 消费者可以持有消息长达三小时。如果它卡住，请收回它的消息并将其重启。",
  ],
  left_behind: [
    "有消费者收到 {topic} 的消息已有 {duration}，仍未确认。它已退出或断开连接，或是从之前的 Leader 收到该消息的。",
    "不可见时间结束后，消息会重新投递；也可以立即重新投递。",
  ],
  queue_stuck: [
    "客户端 {client} 为 {topic} 在 {shard} 上队列 {queue} 上报的进度已有 {duration}停在位点 {offset}。该队列有 {messages} 条消息尚未上报完成。",
    "客户端可能本就需要这么久，或在成员变动后需要等待约 {lock_time} 秒才能获得锁。如果它卡住，无论是否跳过这条消息，都必须将其重启。Pull 消费者可能已完成这条消息，而卡在另一条上。如果监听器一直消费失败，请修复它，或跳过这条消息。",
  ],
  stuck_after_skip: [
    "自 {duration}前跳过一条消息以来，客户端 {client} 在 {topic} 在 {shard} 上的队列 {queue} 中没有完成任何消息。该队列有 {messages} 条消息未完成。",
    "请查看该客户端的日志。如果监听器仍卡在被跳过的消息上，请重启客户端。如果下一条消息也消费失败，请修复监听器，或在下方列表中跳过那一条。",
  ],
  member_fails: [
    "{duration}以来，客户端 {client} 对 {topic} 在 {shard} 上的每条新消息都处理失败或未及时确认，已连续 {messages} 条。",
    "请查看该客户端日志中的错误。如果其他成员正常，请停止它，其他成员会接手。如果其他成员也失败，请检查消息本身以及它们共同依赖的服务。",
  ],
  new_leader: [
    "{topic} 的消息在 {shard} 上等待 {group} 消费。该分片刚刚启动或切换了 Leader，此组的消费者可能尚未察觉。",
    "请在半分钟后再查看。经典消费者最多需要 {return_time} 秒。",
  ],
  queue_unread: [
    "已有 {duration}没有成员读取 {topic} 在 {shard} 上的队列 {queue}，其中有 {messages} 条消息在等待。",
    "经典客户端会把所有队列分给所有成员，因此每个成员必须订阅相同的主题。如果已经相同，请检查它们能否连接该分片，并重启卡住的成员。成员遗留的锁会在 {lock_time} 秒内失效。",
  ],
  quota: ["{topic} 有消息在等待，且此组已达到或接近其配额。", "请在消费者组的设置中调高或取消配额。"],
  retries: [
    "{topic} 的消息需要重试：消费者处理失败或未确认。",
    "请查看消费者日志中的错误。最后一次重试失败后，消息会转为死信。",
  ],
  stalled: [
    "消费者在线，但没有完成 {topic} 的任何消息。",
    "请检查消费者是否仍订阅此主题，以及是否卡住。有成员加入或离开后，经典顺序消费者可能只是在等待锁，约需 {lock_time} 秒。",
  ],
  not_subscribed: [
    "消费者在线，但都没有订阅 {topic}。",
    "请启动读取此主题的消费者。如果消费组不再需要此主题，请运行 `fulmarctl subscription delete '{group}' '{topic}'`。",
  ],
  position_left_over: [
    "消费者以 BROADCASTING 模式读取 {topic}。积压来自此组在 CLUSTERING 模式下的位点，已没有消费者使用它。",
    "如果不再切换回该模式，请运行 `fulmarctl subscription delete '{group}' '{topic}' --force` 删除该位点。",
  ],
  retries_unread: [
    "{topic} 中有重试消息在等待，但在线的消费者都不读取它们。",
    "Pull 消费者只读取自己指定的主题。请运行此组的一个 Push 消费者或 gRPC 消费者，直到重试完成。",
  ],
  waits_for_member: [
    "{topic} 中有消息一直未完成，其中一些可能在等待使用其他过滤条件的成员。",
    "请完成消费者的更新。`fulmarctl subscription update '{group}' '{topic}' --from-members` 会结束不再有成员使用的过滤条件，并跳过等待它们的消息。HTTP 调用方的过滤条件也包括在内；如需保留，请改用 `--tag` 声明它们。如果成员本应不同，请检查每类成员是否跟得上。",
  ],
  waits_for_predecessor: [
    "在确认同一主机上的前一个客户端是否仍在运行之前，新客户端收不到 {topic} 的消息。",
    "请等待。该客户端再次发起调用，或静默时间达到 `broker.client.silence` 后，投递会继续。",
  ],
  waits_for_start: [
    "此消费者组按顺序消费，在位点服务告知起始位置之前收不到 {topic} 的消息。",
    "请用 `fulmarctl cluster health` 检查位点服务。若其无响应，消费者组会在 {start_time} 秒后继续。",
  ],
  waits_for_shard: [
    "{topic} 已迁移。为保证顺序，消费者组处理完旧分片上的消息之前，新分片不会投递。",
    "请让消费者处理完旧分片上的消息，并检查旧分片和位点服务是否在运行。",
  ],
  too_many_out: [
    "消费者未确认的消息已达上限，因此收不到 {topic} 的新消息。",
    "请更快地确认消息，或调高 `broker.receive.max_in_flight_per_group`。若未确认的消息少于该值，说明分片用于待处理消息的内存已用尽，请为服务器增加内存。",
  ],
  too_many_retries: [
    "{topic} 中等待重试的消息过多，消费者组因此收不到新消息。它已用尽分片待处理消息内存中自己的份额，或已达到 `broker.receive.max_in_flight_per_group` 的十倍。",
    "请修复消费者。重试会继续，其他消费者组也不受影响。服务器内存越多，可等待的消息越多。",
  ],
  suspect: [
    "消费者在持有 {topic} 的消息时多次消失。这些可疑消息会分成小批投递，以确认其中是否有一条是原因。",
    "请等待。并检查是否有消息导致消费者崩溃，或消费者是否在停止之前就被终止。",
  ],
  keys_at_limit: [
    "{topic} 中有消息在等待，因为它们的键正在处理的消息数已达到消费者组的上限，其中包括在消费者内等待线程的消息。其他键不受影响。",
    "如果某个消费者持有的消息多于其线程数，请增加线程或消费者。否则，如果这些键背后的服务能承受更多，请用 `fulmarctl group update '{group}' --max-per-key N` 调高上限。",
  ],
  client_quota: [
    "消费者所属用户或客户端的配额限制了 {topic} 的投递速度。",
    "请调高该配额。消费者收到的错误信息会说明是哪一个。",
  ],
  expects_members: [
    "{topic} 中有些消息不符合任何已知的过滤条件，正在等待分片可能还不知道的成员。",
    "请等待。Leader 切换后经过 `broker.client.silence`，或主题增加分片 {filter_time} 秒后，等待会结束。",
  ],
  queue_changes_hands: [
    "{topic} 的某个队列为经典客户端成员保留，但该成员尚未读取或已不再读取。",
    "请等待。其他消费者处理完手中的消息后，该成员会得到队列。已离开成员的锁会在 {lock_time} 秒内失效。",
  ],
  unreadable: [
    "{topic} 中有消息无法读取。它会留在积压中，每分钟重试一次。",
    "请在 Broker 日志中查找 `message_unreadable` 和 `index_entry_unreadable`，并检查磁盘。",
  ],
  subscriber_vanished: [
    "{topic} 的一些通道中有消息在等待，而它们的订阅者未经告别就消失了，或者在恢复数据或撤销删除之后还没有重新列出自己的通道。",
    "请启动订阅这些通道的消费者；`fulmarctl channel list '{topic}' --group '{group}' --behind` 会列出它们。运行中的客户端每 30 秒列出一次自己的通道，但 C# 客户端必须重启。如果不再需要，请用 `fulmarctl subscription update '{group}' '{topic}' --from-members` 结束这些订阅。",
  ],
  no_channels: [
    "没有成员订阅轻量主题 {topic} 的任何通道，因此该消费组收不到其中的消息。这些消息计为未读，不计入积压。",
    "轻量消费者空闲或已停止时这是正常现象。其他消费者不会订阅通道，需要执行 `fulmarctl group update {group} --channels all`。",
  ],
  selects_channels: [
    "每个成员只会收到自己在 {topic} 中订阅的通道。新增的消费者只有订阅了有积压的通道才有帮助。",
    "`fulmarctl channel list {topic} --group {group} --behind` 会列出这些通道、订阅者，以及每个通道正在等待的消息。",
  ],
  has_expired: [
    "{topic} 中等待的部分消息已过期，不会再投递。",
    "消费者读到这些消息时，它们会从积压中移除并计为过期。已持有此类消息的消费者仍可完成它。",
  ],
  untracked: [
    "消费者以 BROADCASTING 模式读取 {topic}，只有它们自己知道还有哪些消息未消费。",
    "如需查看积压，请为消费者组设置 `--mode broadcast`，并让消费者使用 CLUSTERING 模式。",
  ],
  too_slow: [
    "{topic} 每秒写入 {in_rate} 条消息，消费者每秒完成 {done_rate} 条。当前积压 {messages} 条，约 {duration}前为 {before} 条。",
    "如果可以，请加快处理速度。",
  ],
  behind: [
    "此组在消费 {topic} 的消息，但仍有积压。当前积压 {messages} 条，约 {duration}前为 {before} 条。",
    "如果积压下降得不够快，请加快处理速度。",
  ],
  falling_behind: [
    "{topic} 的积压正在增长：每秒写入 {in_rate} 条消息，而此组每秒完成 {done_rate} 条。",
    "请在半分钟后再查看。如果不只是突发流量，届时会给出原因。",
  ],
  catching_up: ["此消费者组正在追赶 {topic} 的进度，按当前速度预计还需 {duration}。", "如果来得及，请等待。"],
  measuring: [
    "消费者组 {group} 在 {topic} 中积压 {messages} 条消息，最早的一条已等待 {duration}。目前尚不清楚趋势。",
    "请在半分钟后再查看。`fulmarctl group deliveries '{group}'` 会列出消费者已开始处理的消息。",
  ],

  topic_full: [
    "{topic} 在 {shards} 上已满：已拒绝一次发送，且其容量（{limits}）内仍无空间容纳它。",
    "请让消费者组或归档赶上进度、删除无人使用的组，或调高主题容量。",
  ],
  sends_over_quota: ["发往 {topic} 的消息超出配额，被拒绝：最近 {duration}内共 {calls} 次，例如来自 {client}。", told],
  sends_refused: ["发往 {topic} 的消息被拒绝（{reason}）：最近 {duration}内共 {calls} 次，例如来自 {client}。", told],
  receives_refused: [
    "{group} 从 {topic} 接收消息被拒绝（{reason}）：最近 {duration}内共 {calls} 次，例如来自 {client}。",
    told,
  ],
  clients_refused: [
    "客户端被拒绝（{reason}），无法开始使用 {name}：最近 {duration}内共 {calls} 次，例如 {client}。",
    told,
  ],
  callers_refused: ["客户端在收发消息之前即被拒绝（{reason}）：最近 {duration}内共 {calls} 次，例如 {client}。", told],
  merge_unfinished: [
    "向 {into} 的合并尚未结束，{topic} 中可能仍有消息在等待，且无人读取。",
    "如果该命令已不在运行，请重新执行：`fulmarctl topic merge {into} --id {id}`。",
  ],
  filter_missed: [
    "{topic} 中有 {messages} 条消息符合 {group} 的一个过滤条件，但在该条件出现的很久之前就已被跳过。",
    "如果该消费组需要这些消息，请执行 `fulmarctl group reset-offset {group} --topic {topic} --time {time}`。此后已完成的消息也会重新投递。",
  ],
  filter_missed_removed: [
    "{topic} 中最多有 {messages} 条消息可能符合 {group} 的一个过滤条件，但它们已被跳过，并在该条件出现之前因超出保留期限而被删除。SQL 过滤条件也可能没有错过任何消息。",
    "如果该消费组需要这些消息，必须由生产者重新发送。对于可能离线数天的消费者，请声明其过滤条件：`fulmarctl subscription update --help`。",
  ],
  overdue_transactions: [
    "{shard} 上有事务因没有可回查的生产者而一直未结束。最早的是 {topic} 的消息 {message}，由 {client} 在 {duration}前发送。",
    "如果该生产者已退出，请重新启动它。也可以提交、回滚这些事务。",
  ],
  dropping: [
    "{topic} 已满时会丢弃未消费的消息：目前共 {messages} 条，最近一次在 {duration}前。",
    "请增加消费者、调高主题容量，或改为拒绝发送。",
  ],
  expiring: [
    "{topic} 的消息在 {group} 消费完成之前已过期：目前共 {messages} 条，最近一次在 {duration}前。",
    "这是消息有效期的预期效果。如果此组需要这些消息，请增加消费者或延长有效期。",
  ],
  removing: [
    "{topic} 的消息在 {group} 消费之前已被保留策略清理：目前共 {messages} 条，最近一次在 {duration}前。",
    "请增加消费者，或延长主题的未消费消息保留时长。",
  ],
  giving_up: [
    "{group} 的客户端在最后一次重试失败后放弃了 {topic} 的消息：目前共 {messages} 条，最近一次在 {duration}前。",
    "请查看消费者日志中的错误。这些消息已转为死信，`fulmarctl dlq redrive {group}` 会把它们重新发送到原主题。",
  ],
  more_topics: ["另有 {problems} 个主题问题未列出。", "消费者组列表会显示每个正在丢失消息的组。"],
  backlog_overdue: [
    "{group} 尚未处理完 {topic} 中较早的消息，因此有 {messages} 条消息（{size}）在超出保留期限后仍被保留。",
    "请启动或增加消费者；`fulmarctl group why {group}` 会说明原因。如果不再需要该订阅，可执行 `fulmarctl subscription delete {group} {topic}` 释放其消息。",
  ],
  absent_consumer_overdue: [
    "{group} 有消息在等待一个已离线的消费者，因此 {topic} 中有 {messages} 条消息（{size}）在超出保留期限后仍被保留。",
    "请重新启动该消费者。如果它已永久下线，可执行 `fulmarctl subscription update {group} {topic} --from-members` 释放其消息。",
  ],
  broadcaster_overdue: [
    "{group} 的一个 BROADCASTING 消费者尚未拉取 {topic} 中的 {messages} 条消息（{size}），因此它们在超出保留期限后仍被保留。",
    "请检查是否有监听器卡住。该消费者拉取这些消息或被停止后，消息即被释放。",
  ],
  retries_overdue: [
    "{group} 尚未处理完较早的重试消息，因此这些消息（{size}）在超出保留期限后仍被保留。",
    "请启动或增加消费者。如果不再需要，可执行 `fulmarctl group reset-offset {group} --topic {topic} --to latest` 将其释放。",
  ],
  dead_letters_overdue: [
    "{group} 仍有死信等待处理，因此这些死信（{size}）在超出保留期限后仍被保留。",
    "可执行 `fulmarctl dlq retry {group}` 重新投递，广播消费组则使用 `dlq redrive`。如果不再需要，可执行 `fulmarctl dlq dismiss {group}` 将其释放。",
  ],
  parked_transactions: ["有 {transactions} 个事务未得到生产者的答复，需要人工处理。", "请提交或回滚这些事务。"],
  dead_letters: ["有 {letters} 条死信等待处理。", "请排除故障后重新投递，或将其忽略。"],

  shard_electing: ["{log} 当前没有 Leader，无法收发消息。", election],
  offset_electing: [`位点服务当前没有 Leader：${withoutOffsets}`, election],
  shard_without_majority: [
    "{log} 没有 Leader，无法收发消息。{voters} 个副本中有 {answering} 个响应，至少需要 {majority} 个。",
    startMissing,
  ],
  offset_without_majority: [
    `位点服务没有 Leader：${withoutOffsets}{voters} 个副本中有 {answering} 个响应，至少需要 {majority} 个。`,
    startMissing,
  ],
  majority_lost: [
    "{log} 已失去多数派：{voters} 个副本中有 {empty} 个以空数据启动，无法投票。",
    "请使用原有磁盘启动它们。如果磁盘已永久丢失，请停止所有副本，再从有数据的副本恢复：`fulmar recover --help`。",
  ],
  log_without_data: [
    "{log} 没有 Leader：所有有响应的副本都是空的。",
    "请启动有数据的副本；如果是新集群，请启动所有副本。恢复备份后，有数据的是输出了“It gets the data”的那个副本；如果没有，请在每台机器上用相同的 --replica 重新恢复。",
  ],
  clock_differs: [
    "{endpoint} 的时钟与其他副本相差 {seconds} 秒，它改用其他副本的时间。",
    "请校正该机器的时钟，并保持时间同步。",
  ],
  store_times_ahead: [
    "错误的时钟在 {log} 的日志中留下了时间 {time}，每条新消息都以它作为存储时间，因此消息不会过期。",
    "请检查其服务器的时钟。如果现在已经正确，请使用 --broker.wrong_time={seconds} 逐个重启。",
  ],
  awaits_migration: [
    "{log} 的数据格式过旧，迁移之前不可用：{detail}",
    "请在所有服务器上运行 0.4.0 并执行 `fulmarctl cluster finalize`，或停止所有服务器后使用 --migrate 启动，参见 docs/upgrading.md。",
  ],
  leader_short: [
    "{log}（{endpoint}）拒绝写入：{detail}",
    "请提高该进程或机器的资源上限，或停止占用资源的程序；写入会自动恢复。原因不在磁盘。",
  ],
  leader_full: ["{log} 拒绝写入：{endpoint} 的磁盘已满。", makeRoom],
  majority_full: [
    "{log} 无法存储新数据：{voters} 个副本中只有 {able} 个在运行且有磁盘空间，至少需要 {majority} 个。",
    makeRoom,
  ],
  shard_away: [
    "{log} 已离线：其所有 Broker 均无响应。",
    "请启动这些 Broker，或从备份恢复。放弃该分片会丢失仅存于其上的所有消息，步骤见 docs/scaling.md。",
  ],
  histories_differ: [
    "{log} 没有 Leader，也无法自行选出：各副本的历史不一致，{voters} 个副本中已有 {stopped} 个停止。双方都可能存有对方缺少的已确认消息。",
    "请勿清空任何目录，并按 docs/lost-majority.md 选择保留哪一方。",
  ],
  replica_contradicted: [
    "{log} 的副本 {replica}（{endpoint}）不可用：{detail}",
    "请保留每个副本目录的拷贝，并按 docs/lost-majority.md 选择保留哪一方。",
  ],
  replica_set_back: [
    "{log} 的副本 {replica}（{endpoint}）不可用：{detail}",
    "在其他副本有 Leader 时，请停止它，移走其目录，再使用空目录启动。",
  ],
  shard_not_serving: ["{endpoint} 上的 {log} 不可用：{detail}", "详情请见 {endpoint} 的日志。"],
  offset_away: [`位点服务不可用：${withoutOffsets}`, "请启动位点服务，或查看其日志。"],
  no_broker: ["没有 Broker 向此注册中心注册。", "请启动 Broker，并在其 broker.registries 中填写此注册中心。"],
  shard_unhealthy: ["{log} 状态异常：{detail}", "详情请见 {endpoint} 的日志。"],
  replica_full: ["{log} 的副本 {replica}（{endpoint}）磁盘已满。", makeRoom],
  replica_slow_disk: [
    "{log} 的副本 {replica}（{endpoint}）磁盘缓慢：一次写入最长需要 {amount}。",
    "请检查存储卷是否被限速、硬盘是否故障，或是否有其他程序占用该磁盘。该副本会自动让出 Leader。",
  ],
  replica_bad_network: [
    "{log} 的副本 {replica}（{endpoint}）网络异常：发往多数其他服务器的大消息未能及时得到响应。",
    "请检查该机器的 MTU、防火墙和负载。该副本会自动让出 Leader。",
  ],
  cut_off: [
    "{endpoint} 仍在运行，但与其他继续提供服务的服务器失去了连接。",
    "请检查该机器双向的网络和防火墙。它会自动重新加入，请保持其数据目录不变。",
  ],
  certificate_expired: [
    "{endpoint} 的证书已于 {time} 过期。",
    "请替换证书文件，无需重启，参见 docs/security.md。在此之前，校验证书的客户端和服务器无法连接它。",
  ],
  certificate_expires: ["{endpoint} 的证书将于 {time} 过期。", "请替换证书文件，无需重启，参见 docs/security.md。"],
  replica_copied: [
    "{log} 的副本 {replica}（{endpoint}）存在克隆：{detail} 上的进程具有相同的 ID 和日志，其他副本不会调用它。",
    "请停止从磁盘或机器的克隆启动的那个进程。如果它是 {endpoint}，另一个进程在公布自己的地址后会接替它。",
  ],
  replica_silent: [
    "{log} 的副本 {replica}（{endpoint}）没有响应。",
    "如果它仍在运行，说明它已挂起或网络中断：请检查其文件系统是否被冻结，并检查网络。否则请启动它；如果磁盘已丢失，请使用空目录。如果无法恢复，请用新副本替换：`fulmarctl shard replace {log} {replica} NEW`。",
  ],
  replica_not_back: [
    "{log} 的副本 {replica} 在副本列表中，但尚未加入。",
    "请使用空目录启动它，或将其从 {role}.replicas 中移除并重启其他副本。如果日志经过恢复，请保留旧目录：其中可能有恢复后的日志所缺少的消息。",
  ],
  process_silent: [
    "{role} {endpoint} 没有响应。",
    "请启动它，或查看其日志。如果它仍在运行，请检查其文件系统是否被冻结，并检查网络。",
  ],
  process_not_serving: ["{role} {endpoint} 不可用：{detail}", "详情请见其日志。"],
  cannot_reach: [
    "{role} {endpoint} 无法连接 {detail}",
    "如果其中一方刚刚启动，请几秒后再查看。否则请检查两者之间的网络、证书和用户，以及其配置中的地址。",
  ],
  short_of_resources: [
    "{endpoint} 缺少文件描述符或内存：{detail}",
    "请提高该上限（可用 `prlimit` 调整运行中的进程），或停止占用资源的程序；服务器会自动恢复。",
  ],
  too_many_connections: [
    "{endpoint} 拒绝新的客户端：{detail}",
    "请查找只建立连接而不关闭的客户端，提高该上限，或增加注册中心。",
  ],
  file_refused: ["{role} {endpoint} 无法加载文件：{detail}", "请修正该文件；在此之前，进程继续使用上一个版本。"],
  log_damaged: [
    "{endpoint} 的日志已损坏，且尚无完好的副本：{detail}",
    "请启动该日志的所有其他副本，它会自行修复。如果没有其他副本，或它们在同一位置也已损坏，请参阅 docs/repair.md 中的 “A failing disk”。",
  ],
  object_storage_fails: [
    "{endpoint} 访问对象存储失败：{detail}",
    "请检查对象存储和凭证；在此之前，磁盘占用会持续增长，存储桶中也不会有新消息。",
  ],
  issuer_away: [
    "{role} {endpoint} 无法获取签发方 {issuer} 的密钥：{detail}",
    "请检查签发方及到它的网络；在此之前，该进程只接受用已知密钥签名的令牌。",
  ],
  open_to_everybody: [
    "任何能访问这些服务器的人都可以读取、发送和删除全部内容：{endpoints}",
    "除非整个网络都可信，否则请用 `fulmar secure` 启用认证和加密，参见 docs/security.md。",
  ],
  rights_doubtful: [
    "用户文件的实际效果与其写法不符：{detail}",
    "请修正该文件；`fulmarctl acl show FILE` 会列出所有此类行。",
  ],
  zone_stops_log: [
    "如果可用区 {zone} 发生故障，{log} 将停止服务：其 {voters} 个副本中有 {there} 个在该可用区，而至少需要 {majority} 个副本运行。",
    "请把副本分布到三个可用区，参见 docs/zones.md。",
  ],
  zone_has_all_registries: [
    "如果可用区 {zone} 发生故障，客户端将找不到 registry：全部 {there} 个都在该可用区。",
    "请在另一个可用区运行 registry，参见 docs/zones.md。",
  ],
  zone_unknown: [
    "{role} {endpoint} 不知道自己所在的可用区，而其他进程知道。",
    "请设置它的 zone.name，否则该可用区的副本过多时不会有任何提示。",
  ],
  archive_stalled: ["{host} 上消费者组 {group} 的归档已停滞。", "原因请见其 /healthz 和日志。"],
  archive_behind: [
    "消费者组 {group} 还有 {lag} 条消息未归档，最早的一条在 {age} 之前。",
    "如果它不是定时运行，也不是在等待 archive.older_than，请启动它。",
  ],
  archives_unknown: ["未能检查所有消费者组和归档：{detail}", "请改为查询注册中心，或重试。"],
  retention_waits: [
    "{log} 已从备份恢复，仍保留着按保留策略本应删除的消息，因此磁盘占用会持续增长。",
    "请让消费者追上进度或调高保留限制，然后运行 `fulmarctl cluster resume-retention`。",
  ],
  never_backed_up: [
    "其他日志已有备份，但 {log} 的所有副本都没有备份记录。",
    "请在它的一个副本上运行 `fulmar backup`，并将其加入备份计划，参见 docs/backup.md。",
  ],
  data_lost: [
    "{log} 丢失了已确认的数据，但仍在继续运行。发现时间：{time}。",
    "请使用它原来的数据目录启动它，或恢复它的备份。如果决定放弃这些数据，请运行 `fulmarctl shard accept-loss {log}`。",
  ],
  name_reserved: [
    "{name} 已被删除，在 {log} 确认之前，此名称无法使用。",
    "请启动该分片。如果它已永久丢失，请运行 `fulmarctl shard accept-loss {log}`。",
  ],
  set_aside: [
    "曾使用名称 {name} 的主题或消费者组已被搁置，其中有无人要求删除的数据。",
    "请运行 `fulmarctl {kind} undelete {name} --id {id} --as {name}-{id}` 恢复它，或运行 `fulmarctl {kind} purge {name} --id {id}` 彻底删除。",
  ],
  offset_recovering: [
    "目前无法创建或修改主题和消费者组：位点服务正在从数据丢失中恢复，仍在等待 {log} 上报。",
    "该分片运行后会在几秒内上报。只有在它已永久丢失时，才运行 `fulmarctl shard accept-loss {log}`。",
  ],
  replica_copying: [
    "{log} 的副本 {replica} 仍在复制日志，尚无投票权（{detail}）。",
    "请等待；`fulmarctl shard list {log}` 会显示进度。有流量时，它在复制较早的大条目期间，缺少的条目数可能会增加。",
  ],
  even_voters: [
    "{log} 有 {voters} 个有投票权的副本，需要其中 {majority} 个运行，因此容错能力并不比少一个副本时更强。",
    "请用 `fulmarctl node replace` 完成替换，或停止不应加入的机器并运行 `fulmarctl shard remove`。",
  ],
  two_voters: [
    "{log} 只有两个有投票权的副本，缺一不可。",
    "如果第三个副本不是正在同步数据，也不是有意移除，请启动它。",
  ],
  process_too_old: ["{role} {endpoint} 运行的程序不支持格式版本 {version}。", "请使用与其他进程相同的程序启动它。"],
  upgrade_not_finalized: [
    "升级尚未最终确认：集群的格式版本为 {version}，而各进程已支持版本 {newest}。",
    "确定不再需要回退到旧版程序后，请运行 `fulmarctl cluster finalize`。",
  ],
  members_differ: [
    "此消费者组的成员订阅不一致：{detail}",
    "滚动更新期间出现此情况属正常。否则请让所有成员使用相同的订阅，或为每类成员使用单独的消费者组。",
  ],
  never_seen: ["{role} {endpoint} 已配置，但从未连通。", "如果不是计划稍后上线，请启动它或修正 broker.registries。"],
};
