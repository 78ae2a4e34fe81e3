// The load of tools/bench/versus for NATS JetStream: sends numbered messages, and notes which of them arrive.
// turns/peers.py describes the lines that it reads and prints. A message group is a subject.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"
)

const patience = 10 * time.Second

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

type settings map[string]string

func parse(line string) settings {
	all := settings{}
	for _, setting := range strings.Split(line, "\t") {
		name, value, _ := strings.Cut(setting, "=")
		all[name] = value
	}
	return all
}

func (s settings) number(name string) int { return must(strconv.Atoi(s[name])) }

// tally knows which numbers have arrived.
type tally struct {
	sync.Mutex
	seen                       []bool
	distinct, repeated, toDrop int
}

func (t *tally) add(number int) {
	t.Lock()
	defer t.Unlock()
	for len(t.seen) <= number {
		t.seen = append(t.seen, false)
	}
	switch {
	case t.toDrop > 0:
		t.toDrop--
	case t.seen[number]:
		t.repeated++
	default:
		t.seen[number] = true
		t.distinct++
	}
}

// await waits for this many different messages, as long as some arrive.
// It returns how many did not come, and how many came again.
func (t *tally) await(count int) (missing, repeated int) {
	for end := time.Now().Add(patience); ; time.Sleep(time.Millisecond) {
		before := missing
		t.Lock()
		missing, repeated = max(count-t.distinct, 0), t.repeated
		t.Unlock()
		if missing < before {
			end = time.Now().Add(patience)
		}
		if missing == 0 || time.Now().After(end) {
			return missing, repeated
		}
	}
}

func connect(s settings) jetstream.JetStream {
	var options []nats.Option
	if s["ca"] != "" {
		options = append(options, nats.RootCAs(s["ca"]))
	}
	return must(jetstream.New(must(nats.Connect(s["endpoint"], options...))))
}

// consume creates the stream if it is missing, and a consumer, which acknowledges a whole batch with the batch's last message.
func consume(js jetstream.JetStream, s settings, arrived *tally) jetstream.ConsumeContext {
	if s["replaces"] != "" {
		check(js.DeleteStream(context.Background(), s["replaces"]))
	}
	stream := must(js.CreateOrUpdateStream(context.Background(), jetstream.StreamConfig{
		Name: s["topic"], Subjects: []string{s["topic"] + ".*"}, AllowBatchPublish: true,
		MaxBytes: int64(s.number("retention_bytes")), Replicas: s.number("replicas"),
	}))
	consumer := must(stream.CreateConsumer(context.Background(), jetstream.ConsumerConfig{
		Durable: "g", DeliverPolicy: jetstream.DeliverNewPolicy, AckPolicy: jetstream.AckAllPolicy, MaxAckPending: -1,
	}))
	batch := s.number("batch")
	return must(consumer.Consume(func(message jetstream.Msg) {
		number := int(binary.BigEndian.Uint32(message.Data()))
		if (number+1)%batch == 0 {
			check(message.Ack())
		}
		arrived.add(number)
	}, jetstream.PullMaxMessages(4096), jetstream.PullExpiry(2*time.Second))) // An unanswered pull must be repeated within our patience.
}

// publish uses fast ingest, where the server answers once for each batch. It returns the number of stored messages.
func publish(js jetstream.JetStream, s settings, arrived *tally) (sent int) {
	batch, rate, maxAhead := s.number("batch"), s.number("rate"), s.number("max_ahead")
	publisher := must(jetstreamext.NewFastPublisher(js, jetstreamext.FastPublishFlowControl{
		Flow: uint16(batch), MaxOutstandingAcks: uint16(s.number("in_flight")), AckTimeout: patience,
	}, jetstreamext.WithFastPublisherErrorHandler(check)))
	subjects := make([]string, max(s.number("groups"), 1))
	for i := range subjects {
		subjects[i] = fmt.Sprintf("%s.%d", s["topic"], i)
	}
	body := make([]byte, s.number("body_bytes"))
	must(rand.Read(body))
	duration := time.Duration(s.number("duration_ms")) * time.Millisecond
	for begin := time.Now(); time.Since(begin) < duration; {
		arrived.await(sent + batch - maxAhead)
		for end := sent + batch; sent < end; sent++ {
			binary.BigEndian.PutUint32(body, uint32(sent))
			must(publisher.Add(subjects[sent%len(subjects)], body))
		}
		if rate > 0 {
			time.Sleep(time.Duration(sent)*time.Second/time.Duration(rate) - time.Since(begin))
		}
	}
	must(publisher.Close(context.Background()))
	return sent
}

func main() {
	commands, answers := bufio.NewScanner(os.Stdin), json.NewEncoder(os.Stdout)
	for commands.Scan() {
		s := parse(commands.Text())
		out, in, arrived := connect(s), connect(s), &tally{toDrop: s.number("drop")}
		consuming := consume(in, s, arrived)
		fmt.Println("{}")

		commands.Scan()
		begin := time.Now()
		sent := publish(out, s, arrived)
		lost, repeated := arrived.await(sent)
		rate := float64(sent) / time.Since(begin).Seconds()
		state := must(in.Stream(context.Background(), s["topic"])).CachedInfo().State
		check(answers.Encode(map[string]any{
			"total_sent": sent, "lost": lost, "repeated": repeated,
			"received_per_second": rate, "deleting": state.FirstSeq > 1,
		}))

		commands.Scan()
		consuming.Stop()
		check(in.DeleteConsumer(context.Background(), s["topic"], "g"))
		in.Conn().Close()
		out.Conn().Close()
		fmt.Println("{}")
	}
}
