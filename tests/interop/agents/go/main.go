// Interop agent for the official Go client: executes the line protocol of
// tests/interop/README.md on stdin and stdout.
package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
)

const clientModule = "github.com/apache/rocketmq-clients/golang/v5"

type request struct {
	ID               int64             `json:"id"`
	Op               string            `json:"op"`
	Client           string            `json:"client"`
	Kind             string            `json:"kind"`
	Endpoint         string            `json:"endpoint"`
	Topics           []string          `json:"topics"`
	Group            string            `json:"group"`
	Subscriptions    map[string]string `json:"subscriptions"`
	SQL              bool              `json:"sql"`
	AwaitMs          int64             `json:"await_ms"`
	RequestTimeoutMs int64             `json:"request_timeout_ms"`
	AccessKey        string            `json:"access_key"`
	Secret           string            `json:"secret"`
	TokenFile        string            `json:"token_file"`
	FailAttempts     int32             `json:"fail_attempts"`
	FailTag          string            `json:"fail_tag"`
	Hold             bool              `json:"hold"`
	HoldTag          string            `json:"hold_tag"`
	ExitTag          string            `json:"exit_tag"`
	Threads          int32             `json:"threads"`
	WorkMs           int64             `json:"work_ms"`
	PauseMs          int64             `json:"pause_ms"`
	Lite             bool              `json:"lite"`
	Channel          string            `json:"channel"`
	Topic            string            `json:"topic"`
	Body             []byte            `json:"body"`
	Tag              *string           `json:"tag"`
	Keys             []string          `json:"keys"`
	Properties       map[string]string `json:"properties"`
	MessageGroup     string            `json:"message_group"`
	DeliverAtMs      int64             `json:"deliver_at_ms"`
	Priority         *int32            `json:"priority"`
	RecallHandle     string            `json:"recall_handle"`
	Max              int32             `json:"max"`
	InvisibleMs      int64             `json:"invisible_ms"`
	Handle           int64             `json:"handle"`
	Checker          []string          `json:"checker"`
	Half             bool              `json:"half"`
	Transaction      int64             `json:"transaction"`
	Commit           bool              `json:"commit"`
}

type message struct {
	Handle     int64             `json:"handle,omitempty"`
	MessageID  string            `json:"message_id"`
	Topic      string            `json:"topic"`
	Body       []byte            `json:"body"`
	Tag        *string           `json:"tag"`
	Keys       []string          `json:"keys"`
	Properties map[string]string `json:"properties"`
	Attempt    int32             `json:"attempt"`
	Group      *string           `json:"message_group,omitempty"`
	Channel    string            `json:"channel,omitempty"`
	AtMs       float64           `json:"at_ms"`
}

type stopper interface{ GracefulStop() error }

// agent owns the started clients and the message views that the driver may still acknowledge.
type agent struct {
	out   sync.Mutex
	state sync.Mutex
	// All below is guarded by state.
	producers map[string]rmq.Producer
	simples   map[string]rmq.SimpleConsumer
	stoppers  map[string]stopper
	views     map[int64]*rmq.MessageView
	next      int64
	released  map[string]chan struct{}
	open      map[int64]rmq.Transaction
	checks    map[string]int
}

func (a *agent) write(value map[string]any) {
	line, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	a.out.Lock()
	defer a.out.Unlock()
	os.Stdout.Write(append(line, '\n'))
}

func describe(view *rmq.MessageView) message {
	keys := view.GetKeys()
	if keys == nil {
		keys = []string{}
	}
	properties := view.GetProperties()
	if properties == nil {
		properties = map[string]string{}
	}
	return message{MessageID: view.GetMessageId(), Topic: view.GetTopic(), Body: view.GetBody(), Tag: view.GetTag(),
		Keys: keys, Properties: properties, Attempt: view.GetDeliveryAttempt(), Group: view.GetMessageGroup(),
		Channel: view.GetLiteTopic(), AtMs: float64(time.Now().UnixMicro()) / 1000}
}

// Of the answers given at the start the next one for this message; the last one for ever.
func (a *agent) check(r request, view *rmq.MessageView) rmq.TransactionResolution {
	a.write(map[string]any{"event": "delivery", "client": r.Client, "fails": false, "message": describe(view)})
	a.state.Lock()
	number := a.checks[view.GetMessageId()]
	a.checks[view.GetMessageId()]++
	a.state.Unlock()
	return map[string]rmq.TransactionResolution{"commit": rmq.COMMIT, "rollback": rmq.ROLLBACK}[r.Checker[min(number, len(r.Checker)-1)]]
}

// The client has no hook for credentials, but reads the field for each call.
func renewToken(config *rmq.Config, file string) {
	if token, err := os.ReadFile(file); err == nil {
		config.Credentials = &credentials.SessionCredentials{AccessKey: string(token), AccessSecret: "unused"}
	}
	time.AfterFunc(500*time.Millisecond, func() { renewToken(config, file) })
}

func (a *agent) start(r request) error {
	config := &rmq.Config{Endpoint: r.Endpoint, ConsumerGroup: r.Group, Credentials: &credentials.SessionCredentials{AccessKey: r.AccessKey, AccessSecret: r.Secret}}
	if r.TokenFile != "" {
		renewToken(config, r.TokenFile)
	}
	subscriptions := map[string]*rmq.FilterExpression{}
	for topic, expression := range r.Subscriptions {
		subscriptions[topic] = rmq.NewFilterExpression(expression)
		if r.SQL {
			subscriptions[topic] = rmq.NewFilterExpressionWithType(expression, rmq.SQL92)
		}
	}
	timeout := time.Duration(r.RequestTimeoutMs) * time.Millisecond
	await := time.Duration(r.AwaitMs) * time.Millisecond
	switch r.Kind {
	case "producer":
		options := []rmq.ProducerOption{rmq.WithTopics(r.Topics...)}
		if len(r.Checker) > 0 {
			options = append(options, rmq.WithTransactionChecker(&rmq.TransactionChecker{
				Check: func(view *rmq.MessageView) rmq.TransactionResolution { return a.check(r, view) }}))
		}
		p, err := startProducer(config, timeout, options)
		if err != nil {
			return err
		}
		a.remember(r.Client, p, func() { a.producers[r.Client] = p })
	case "simple":
		c, err := rmq.NewSimpleConsumer(config, rmq.WithSimpleAwaitDuration(await),
			rmq.WithSimpleSubscriptionExpressions(subscriptions))
		if err != nil {
			return err
		}
		setTimeout(c, timeout)
		if err := c.Start(); err != nil {
			return err
		}
		a.remember(r.Client, c, func() { a.simples[r.Client] = c })
	case "push":
		release := make(chan struct{})
		a.state.Lock()
		a.released[r.Client] = release
		a.state.Unlock()
		var paused sync.Map
		c, err := newPushConsumer(r, config, subscriptions,
			rmq.WithPushMessageListener(&rmq.FuncMessageListener{Consume: func(view *rmq.MessageView) rmq.ConsumerResult {
				fails := view.GetDeliveryAttempt() <= r.FailAttempts || view.GetTag() != nil && *view.GetTag() == r.FailTag
				a.write(map[string]any{"event": "delivery", "client": r.Client, "fails": fails, "message": describe(view)})
				if r.ExitTag != "" && view.GetTag() != nil && *view.GetTag() == r.ExitTag {
					os.Exit(1)
				}
				time.Sleep(time.Duration(r.WorkMs) * time.Millisecond)
				if r.PauseMs > 0 {
					if _, wasPaused := paused.LoadOrStore(view.GetMessageId(), true); !wasPaused {
						return rmq.NewConsumerResultSuspend(time.Duration(r.PauseMs) * time.Millisecond)
					}
				}
				if r.Hold || r.HoldTag != "" && view.GetTag() != nil && *view.GetTag() == r.HoldTag {
					<-release
				}
				if fails {
					return rmq.FAILURE
				}
				return rmq.SUCCESS
			}}))
		if err != nil {
			return err
		}
		setTimeout(c, timeout)
		if err := c.Start(); err != nil {
			return err
		}
		a.remember(r.Client, c, func() {})
	default:
		return fmt.Errorf("unknown kind %q", r.Kind)
	}
	return nil
}

// A producer with several topics sends its settings once for each, and changes them in place when the first answer
// arrives. If that happens while it encodes them, Start fails. docs/clients.md tells applications to start another one.
func startProducer(config *rmq.Config, timeout time.Duration, options []rmq.ProducerOption) (rmq.Producer, error) {
	for {
		p, err := rmq.NewProducer(config, options...)
		if err != nil {
			return nil, err
		}
		setTimeout(p, timeout)
		if err = p.Start(); err == nil || !strings.Contains(err.Error(), "TelemetryCommand: size mismatch") {
			return p, err
		}
	}
}

func newPushConsumer(r request, config *rmq.Config, subscriptions map[string]*rmq.FilterExpression, listener rmq.PushConsumerOption) (rmq.PushConsumer, error) {
	if r.Lite {
		// The invisible time is short, so that scenarios notice if the server does not renew it.
		topic := slices.Collect(maps.Keys(subscriptions))[0]
		return rmq.NewLitePushConsumer(config, rmq.NewLitePushConsumerConfig(topic, time.Second), listener)
	}
	return rmq.NewPushConsumer(config, rmq.WithPushSubscriptionExpressions(subscriptions),
		rmq.WithPushConsumptionThreadCount(cmp.Or(r.Threads, 20)), listener)
}

func setTimeout(client any, timeout time.Duration) {
	if c, ok := client.(interface{ SetRequestTimeout(time.Duration) }); ok && timeout > 0 {
		c.SetRequestTimeout(timeout)
	}
}

func (a *agent) remember(name string, s stopper, more func()) {
	a.state.Lock()
	defer a.state.Unlock()
	a.stoppers[name] = s
	more()
}

func (a *agent) receive(r request, consumer rmq.SimpleConsumer) ([]message, error) {
	views, err := consumer.Receive(context.Background(), r.Max, time.Duration(r.InvisibleMs)*time.Millisecond)
	if status, ok := rmq.AsErrRpcStatus(err); ok && status.GetCode() == int32(v2.Code_MESSAGE_NOT_FOUND) {
		err = nil // This client reports an empty poll as an error, by design.
	}
	if err != nil {
		return nil, err
	}
	messages := []message{}
	a.state.Lock()
	defer a.state.Unlock()
	for _, view := range views {
		a.next++
		a.views[a.next] = view
		m := describe(view)
		m.Handle = a.next
		messages = append(messages, m)
	}
	return messages, nil
}

func (a *agent) sendHalf(producer rmq.Producer, m *rmq.Message) (map[string]any, error) {
	transaction := producer.BeginTransaction()
	receipts, err := producer.SendWithTransaction(context.Background(), m, transaction)
	if err != nil {
		return nil, err
	}
	a.state.Lock()
	defer a.state.Unlock()
	a.next++
	a.open[a.next] = transaction
	return map[string]any{"message_id": receipts[0].MessageID, "transaction": a.next}, nil
}

func (a *agent) execute(r request) (map[string]any, error) {
	a.state.Lock()
	producer, consumer, client := a.producers[r.Client], a.simples[r.Client], a.stoppers[r.Client]
	view, release := a.views[r.Handle], a.released[r.Client]
	a.state.Unlock()
	switch r.Op {
	case "start":
		return nil, a.start(r)
	case "send":
		m := &rmq.Message{Topic: r.Topic, Body: r.Body, Tag: r.Tag}
		m.SetKeys(r.Keys...)
		for key, value := range r.Properties {
			m.AddProperty(key, value)
		}
		if r.MessageGroup != "" {
			m.SetMessageGroup(r.MessageGroup)
		}
		if r.Channel != "" {
			m.SetLiteTopic(r.Channel)
		}
		if r.DeliverAtMs != 0 {
			m.SetDelayTimestamp(time.UnixMilli(r.DeliverAtMs))
		}
		if r.Priority != nil {
			if err := m.SetPriority(*r.Priority); err != nil {
				return nil, err
			}
		}
		if r.Half {
			return a.sendHalf(producer, m)
		}
		receipts, err := producer.Send(context.Background(), m)
		if err != nil {
			return nil, err
		}
		return map[string]any{"message_id": receipts[0].MessageID, "recall_handle": receipts[0].RecallHandle}, nil
	case "end":
		a.state.Lock()
		transaction := a.open[r.Transaction]
		a.state.Unlock()
		if r.Commit {
			return nil, transaction.Commit()
		}
		return nil, transaction.RollBack()
	case "recall":
		id, err := producer.Recall(context.Background(), r.Topic, r.RecallHandle)
		return map[string]any{"message_id": id}, err
	case "receive":
		messages, err := a.receive(r, consumer)
		return map[string]any{"messages": messages}, err
	case "ack":
		return nil, consumer.Ack(context.Background(), view)
	case "change_invisible":
		return nil, consumer.ChangeInvisibleDuration(view, time.Duration(r.InvisibleMs)*time.Millisecond)
	case "subscribe_channel":
		return nil, client.(rmq.LitePushConsumer).SubscribeLite(r.Channel)
	case "unsubscribe_channel":
		return nil, client.(rmq.LitePushConsumer).UnSubscribeLite(r.Channel)
	case "release":
		close(release)
		return nil, nil
	case "stop":
		return nil, client.GracefulStop()
	}
	return nil, fmt.Errorf("unknown op %q", r.Op)
}

func (a *agent) answer(r request) {
	reply := map[string]any{}
	var err error
	func() {
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
			}
		}()
		var values map[string]any
		if values, err = a.execute(r); values != nil {
			reply = values
		}
	}()
	reply["id"], reply["ok"] = r.ID, err == nil
	if err != nil {
		reply["error"] = err.Error()
	}
	a.write(reply)
}

func clientVersion() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, dependency := range info.Deps {
			if dependency.Path == clientModule {
				return dependency.Version
			}
		}
	}
	return "unknown"
}

func main() {
	tls := len(os.Args) > 1 && os.Args[1] == "--tls"
	if !tls {
		rmq.EnableSsl = false // One switch per process; --tls leaves the client's default, which is TLS.
	}
	a := &agent{producers: map[string]rmq.Producer{}, simples: map[string]rmq.SimpleConsumer{}, stoppers: map[string]stopper{},
		views: map[int64]*rmq.MessageView{}, released: map[string]chan struct{}{}, open: map[int64]rmq.Transaction{}, checks: map[string]int{}}
	a.write(map[string]any{"event": "hello", "language": "go", "client_version": clientVersion(), "tls": tls})
	in := bufio.NewReaderSize(os.Stdin, 1<<20)
	for {
		line, err := in.ReadBytes('\n')
		if err != nil {
			return // The driver is gone, so are we.
		}
		var r request
		if err := json.Unmarshal(line, &r); err != nil {
			panic(err)
		}
		if r.Op == "exit" {
			return
		}
		go a.answer(r)
	}
}
