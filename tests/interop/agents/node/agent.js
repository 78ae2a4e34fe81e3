'use strict';
// Interop agent for the official Node.js client: executes the line protocol of
// tests/interop/README.md on stdin and stdout.

const fs = require('node:fs');
const path = require('node:path');
const readline = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');

// The packages are installed outside the source tree; the directory is told by the harness.
const modules = process.env.INTEROP_NODE_MODULES;
const rocketmq = require(path.join(modules, 'rocketmq-client-nodejs'));
const clientVersion = require(path.join(modules, 'rocketmq-client-nodejs', 'package.json')).version;
const tls = process.argv[2] === '--tls';
const SQL = 2; // FilterType.SQL, which the package does not export
const UNAVAILABLE = 14; // gRPC's status
const RESOLUTIONS = { unknown: 0, commit: 1, rollback: 2 }; // the same

const write = value => process.stdout.write(JSON.stringify(value) + '\n');
const log = level => (...args) => console.error(new Date().toISOString(), level, ...args);
const logger = { info: log('INFO'), warn: log('WARN'), error: log('ERROR'), debug() {} };

const clients = new Map();
const holds = new Map(); // client name -> { promise, release }
const views = new Map();
const transactions = new Map();
const checks = new Map(); // message id -> how often it was asked about
const paused = new Set(); // message ids
let nextHandle = 0;

function describe(view) {
  return {
    message_id: view.messageId,
    topic: view.topic,
    body: view.body.toString('base64'),
    // The generated accessor gives '' for an absent tag.
    tag: view.tag || undefined,
    keys: [ ...view.keys ],
    properties: Object.fromEntries(view.properties),
    attempt: view.deliveryAttempt,
    message_group: view.messageGroup || undefined,
    channel: view.liteTopic || undefined,
    at_ms: Date.now(),
  };
}

async function onDelivery(r, view) {
  if (view.corrupted) throw new Error(`corrupted message ${view.messageId}`);
  const fails = view.deliveryAttempt <= (r.fail_attempts ?? 0) || (r.fail_tag !== undefined && view.tag === r.fail_tag);
  write({ event: 'delivery', client: r.client, fails, message: describe(view) });
  if (r.exit_tag !== undefined && view.tag === r.exit_tag) process.exit(1);
  if (r.work_ms) await sleep(r.work_ms);
  if (r.pause_ms && !paused.has(view.messageId)) {
    paused.add(view.messageId);
    return rocketmq.ConsumeResultSuspend.of(r.pause_ms);
  }
  if (r.hold || (r.hold_tag !== undefined && view.tag === r.hold_tag)) await holds.get(r.client).promise;
  return fails ? rocketmq.ConsumeResult.FAILURE : rocketmq.ConsumeResult.SUCCESS;
}

// This client calls its listener for all messages at once, so an application that has few workers lets the calls wait.
function limited(most, listener) {
  const waiting = [];
  let free = most;
  return async view => {
    if (--free < 0) await new Promise(resolve => waiting.push(resolve));
    try {
      return await listener(view);
    } finally {
      ++free;
      waiting.shift()?.();
    }
  };
}

// Of the answers given at the start the next one for this message; the last one for ever.
async function onCheck(r, view) {
  write({ event: 'delivery', client: r.client, fails: false, message: describe(view) });
  const number = checks.get(view.messageId) ?? 0;
  checks.set(view.messageId, number + 1);
  return RESOLUTIONS[r.checker[Math.min(number, r.checker.length - 1)]];
}

async function start(r) {
  const common = {
    endpoints: r.endpoint, namespace: '', sslEnabled: tls, logger, requestTimeout: r.request_timeout_ms,
    sessionCredentials: r.access_key && { accessKey: r.access_key, accessSecret: r.secret },
  };
  if (r.token_file) {
    common.sessionCredentials = { accessKey: 'token', accessSecret: 'unused', get securityToken() { return fs.readFileSync(r.token_file, 'utf8'); } };
  }
  const consumer = { ...common, consumerGroup: r.group, subscriptions: new Map(Object.entries(r.subscriptions ?? {}).map(([topic, text]) => [topic, r.sql ? new rocketmq.FilterExpression(text, SQL) : text])) };
  let client;
  switch (r.kind) {
    case 'producer':
      client = new rocketmq.Producer({ ...common, topics: r.topics, checker: r.checker && { check: view => onCheck(r, view) } });
      break;
    case 'simple':
      client = new rocketmq.SimpleConsumer({ ...consumer, awaitDuration: r.await_ms });
      break;
    case 'push': {
      let release;
      holds.set(r.client, { promise: new Promise(resolve => { release = resolve; }), release });
      const options = { ...consumer, messageListener: { consume: limited(r.threads ?? Infinity, view => onDelivery(r, view)) } };
      client = r.lite ? new rocketmq.LitePushConsumerImpl({ ...options, bindTopic: Object.keys(r.subscriptions)[0] }) : new rocketmq.PushConsumer(options);
      break;
    }
    default:
      throw new Error(`unknown kind ${r.kind}`);
  }
  await client.startup();
  clients.set(r.client, client);
}

function startOf({ start, number = 0 }) {
  const { OffsetOption } = rocketmq;
  return {
    last: OffsetOption.LAST_OFFSET, min: OffsetOption.MIN_OFFSET, max: OffsetOption.MAX_OFFSET,
    offset: OffsetOption.ofOffset(number), tail: OffsetOption.ofTailN(number), time: OffsetOption.ofTimestamp(number),
  }[start];
}

async function execute(r) {
  const client = clients.get(r.client);
  switch (r.op) {
    case 'start':
      return await start(r);
    case 'send': {
      const transaction = r.half ? client.beginTransaction() : undefined;
      const receipt = await client.send({
        topic: r.topic, body: Buffer.from(r.body, 'base64'), tag: r.tag, keys: r.keys,
        properties: r.properties ? new Map(Object.entries(r.properties)) : undefined,
        messageGroup: r.message_group, priority: r.priority, liteTopic: r.channel,
        deliveryTimestamp: r.deliver_at_ms ? new Date(r.deliver_at_ms) : undefined,
      }, transaction);
      if (transaction) transactions.set(++nextHandle, transaction);
      return { message_id: receipt.messageId, recall_handle: receipt.recallHandle, transaction: transaction && nextHandle };
    }
    case 'end':
      return await (r.commit ? transactions.get(r.transaction).commit() : transactions.get(r.transaction).rollback());
    case 'recall':
      return { message_id: (await client.recallMessage(r.topic, r.recall_handle)).messageId };
    case 'receive': {
      const received = await client.receive(r.max, r.invisible_ms);
      return {
        messages: received.map(view => {
          if (view.corrupted) throw new Error(`corrupted message ${view.messageId}`);
          views.set(++nextHandle, view);
          return { handle: nextHandle, ...describe(view) };
        }),
      };
    }
    case 'ack':
      return await client.ack(views.get(r.handle));
    case 'change_invisible':
      return await client.changeInvisibleDuration(views.get(r.handle), r.invisible_ms);
    case 'subscribe_channel':
      return await client.subscribeLite(r.channel, startOf(r));
    case 'unsubscribe_channel':
      return await client.unsubscribeLite(r.channel);
    case 'release':
      return holds.get(r.client).release();
    case 'stop':
      return await client.shutdown();
    default:
      throw new Error(`unknown op ${r.op}`);
  }
}

async function answer(r) {
  try {
    const values = await execute(r);
    write({ id: r.id, ok: true, ...values });
  } catch (error) {
    console.error(error);
    write({ id: r.id, ok: false, error: String(error?.message ?? error) });
  }
}

// The client has promises that nobody awaits; while the server is down they must not end the process.
process.on('unhandledRejection', error => console.error('unhandled rejection', error));

// A telemetry stream that breaks while its client shuts down has no listener for its error left. One agent serves many
// scenarios at once, so only this error may pass.
process.on('uncaughtException', error => {
  console.error('uncaught', error);
  if (error?.code !== UNAVAILABLE) process.exit(1);
});

write({ event: 'hello', language: 'node', client_version: clientVersion, tls });
const lines = readline.createInterface({ input: process.stdin });
lines.on('line', line => {
  const r = JSON.parse(line);
  if (r.op === 'exit') process.exit(0);
  answer(r);
});
lines.on('close', () => process.exit(0));
