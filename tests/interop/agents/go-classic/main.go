// Interop agent for RocketMQ's classic Go client: executes the line protocol of
// tests/interop/README.md on stdin and stdout.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

const clientModule = "github.com/apache/rocketmq-client-go/v2"

type request struct {
	ID               int64             `json:"id"`
	Op               string            `json:"op"`
	Client           string            `json:"client"`
	Kind             string            `json:"kind"`
	Endpoint         string            `json:"endpoint"`
	Group            string            `json:"group"`
	Subscriptions    map[string]string `json:"subscriptions"`
	RequestTimeoutMs int64             `json:"request_timeout_ms"`
	AccessKey        string            `json:"access_key"`
	Secret           string            `json:"secret"`
	FailAttempts     int32             `json:"fail_attempts"`
	WorkMs           int64             `json:"work_ms"`
	Ordered          bool              `json:"ordered"`
	DefaultStart     bool              `json:"default_start"`
	SQL              bool              `json:"sql"`
	Topic            string            `json:"topic"`
	Body             []byte            `json:"body"`
	Tag              string            `json:"tag"`
	Keys             []string          `json:"keys"`
	Properties       map[string]string `json:"properties"`
	MessageGroup     string            `json:"message_group"`
	DelayLevel       int               `json:"delay_level"`
	How              string            `json:"how"`
	Count            int               `json:"count"`
	Queue            int               `json:"queue"`
}

type message struct {
	MessageID    string            `json:"message_id"`
	Topic        string            `json:"topic"`
	Body         []byte            `json:"body"`
	Tag          string            `json:"tag,omitempty"`
	Keys         []string          `json:"keys"`
	Properties   map[string]string `json:"properties"`
	Attempt      int32             `json:"attempt"`
	MessageGroup string            `json:"message_group,omitempty"`
	Queue        int               `json:"queue"`
	AtMs         float64           `json:"at_ms"`
}

type agent struct {
	output    sync.Mutex
	state     sync.Mutex
	producers map[string]rocketmq.Producer
	consumers map[string]rocketmq.PushConsumer
}

func (a *agent) write(value any) {
	line, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	a.output.Lock()
	defer a.output.Unlock()
	os.Stdout.Write(append(line, '\n'))
}

func (a *agent) startProducer(r *request) error {
	options := []producer.Option{
		producer.WithNameServer(primitive.NamesrvAddr(strings.Split(r.Endpoint, ";"))),
		producer.WithGroupName("producers-" + r.Client),
		producer.WithInstanceName(r.Client),
		producer.WithSendMsgTimeout(time.Duration(r.RequestTimeoutMs) * time.Millisecond),
		producer.WithQueueSelector(byQueue{producer.NewRoundRobinQueueSelector()}),
	}
	if r.AccessKey != "" {
		options = append(options, producer.WithCredentials(primitive.Credentials{AccessKey: r.AccessKey, SecretKey: r.Secret}))
	}
	p, err := rocketmq.NewProducer(options...)
	if err != nil {
		return err
	}
	if err := p.Start(); err != nil {
		return err
	}
	a.state.Lock()
	defer a.state.Unlock()
	a.producers[r.Client] = p
	return nil
}

// A message may name its queue, as applications with a selector of their own do.
type byQueue struct{ producer.QueueSelector }

const queueProperty = "agent-queue"

func (s byQueue) Select(m *primitive.Message, queues []*primitive.MessageQueue, broker string) *primitive.MessageQueue {
	wanted := m.GetProperty(queueProperty)
	for _, queue := range queues {
		if wanted != "" && fmt.Sprint(queue.QueueId) == wanted {
			return queue
		}
	}
	return s.QueueSelector.Select(m, queues, broker)
}

func (a *agent) deliver(r *request, messages []*primitive.MessageExt) bool {
	fails := false
	for _, m := range messages {
		fails = fails || m.ReconsumeTimes < r.FailAttempts
	}
	for _, m := range messages {
		a.write(map[string]any{"event": "delivery", "client": r.Client, "fails": fails, "message": message{
			MessageID: m.MsgId, Topic: m.Topic, Body: m.Body, Tag: m.GetTags(), Keys: strings.Fields(m.GetKeys()), Properties: m.GetProperties(),
			Attempt: m.ReconsumeTimes + 1, MessageGroup: m.GetProperty("__SHARDINGKEY"), Queue: m.Queue.QueueId, AtMs: float64(time.Now().UnixMicro()) / 1e3}})
	}
	time.Sleep(time.Duration(r.WorkMs) * time.Millisecond)
	return !fails
}

func (a *agent) startConsumer(r *request) error {
	options := []consumer.Option{
		consumer.WithNameServer(primitive.NamesrvAddr(strings.Split(r.Endpoint, ";"))),
		consumer.WithGroupName(r.Group),
		consumer.WithInstance(r.Client),
		consumer.WithConsumerOrder(r.Ordered),
	}
	if !r.DefaultStart {
		options = append(options, consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))
	}
	if r.AccessKey != "" {
		options = append(options, consumer.WithCredentials(primitive.Credentials{AccessKey: r.AccessKey, SecretKey: r.Secret}))
	}
	c, err := rocketmq.NewPushConsumer(options...)
	if err != nil {
		return err
	}
	filterType := consumer.TAG
	if r.SQL {
		filterType = consumer.SQL92
	}
	for topic, expression := range r.Subscriptions {
		err = c.Subscribe(topic, consumer.MessageSelector{Type: filterType, Expression: expression},
			func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
				if a.deliver(r, messages) {
					return consumer.ConsumeSuccess, nil
				}
				if r.Ordered {
					return consumer.SuspendCurrentQueueAMoment, nil
				}
				return consumer.ConsumeRetryLater, nil
			})
		if err != nil {
			return err
		}
	}
	a.state.Lock()
	a.consumers[r.Client] = c
	a.state.Unlock()
	return c.Start()
}

func messageOf(r *request) *primitive.Message {
	m := primitive.NewMessage(r.Topic, r.Body)
	for name, value := range r.Properties {
		m.WithProperty(name, value)
	}
	if r.Tag != "" {
		m.WithTag(r.Tag)
	}
	if len(r.Keys) > 0 {
		m.WithKeys(r.Keys)
	}
	if r.MessageGroup != "" {
		m.WithProperty("__SHARDINGKEY", r.MessageGroup) // as the other clients call it
	}
	if r.DelayLevel > 0 {
		m.WithDelayTimeLevel(r.DelayLevel)
	}
	if r.How == "queue" {
		m.WithProperty(queueProperty, fmt.Sprint(r.Queue))
	}
	return m
}

func (a *agent) send(r *request, reply map[string]any) error {
	a.state.Lock()
	p := a.producers[r.Client]
	a.state.Unlock()
	ctx := context.Background()
	messages := []*primitive.Message{messageOf(r)}
	for r.How == "batch" && len(messages) < r.Count {
		messages = append(messages, messageOf(r))
	}
	var sent *primitive.SendResult
	var err error
	switch r.How {
	case "one_way":
		return p.SendOneWay(ctx, messages...)
	case "async":
		done := make(chan struct{})
		failed := p.SendAsync(ctx, func(_ context.Context, result *primitive.SendResult, problem error) {
			sent, err = result, problem
			close(done)
		}, messages...)
		if failed != nil {
			return failed
		}
		<-done
	default:
		sent, err = p.SendSync(ctx, messages...)
	}
	if err != nil {
		return err
	}
	if sent.Status != primitive.SendOK {
		return fmt.Errorf("not sent: %v", sent)
	}
	reply["message_id"], reply["offset_message_id"] = sent.MsgID, sent.OffsetMsgID
	reply["queue"], reply["offset"] = sent.MessageQueue.QueueId, sent.QueueOffset
	return nil
}

func (a *agent) stop(r *request) error {
	a.state.Lock()
	p, c := a.producers[r.Client], a.consumers[r.Client]
	a.state.Unlock()
	if p != nil {
		return p.Shutdown()
	}
	return c.Shutdown()
}

func (a *agent) answer(r *request) {
	reply := map[string]any{"id": r.ID, "ok": true}
	var err error
	switch {
	case r.Op == "start" && r.Kind == "producer":
		err = a.startProducer(r)
	case r.Op == "start":
		err = a.startConsumer(r)
	case r.Op == "send":
		err = a.send(r, reply)
	case r.Op == "stop":
		err = a.stop(r)
	default:
		err = fmt.Errorf("unknown op %s", r.Op)
	}
	if err != nil {
		reply["ok"], reply["error"] = false, err.Error()
	}
	a.write(reply)
}

func version() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if module.Path == clientModule {
				return module.Version
			}
		}
	}
	return "unknown"
}

func main() {
	a := &agent{producers: map[string]rocketmq.Producer{}, consumers: map[string]rocketmq.PushConsumer{}}
	a.write(map[string]any{"event": "hello", "language": "go-classic", "client_version": version(), "tls": false})
	input := bufio.NewReader(os.Stdin)
	for {
		line, err := input.ReadBytes('\n')
		if err != nil {
			return
		}
		r := &request{}
		if err := json.Unmarshal(line, r); err != nil {
			panic(err)
		}
		if r.Op == "exit" {
			return
		}
		go a.answer(r)
	}
}
