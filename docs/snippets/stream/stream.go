// In a module called "example", with protoc-gen-go and protoc-gen-go-grpc:
//
//	M=module=example,Mfulmar/stream/v1/stream.proto=example/streampb,Mapache/rocketmq/v2/definition.proto=example/mqpb
//	protoc -I protos --go_out=$M:. --go-grpc_out=$M:. fulmar/stream/v1/stream.proto apache/rocketmq/v2/definition.proto
//	go mod tidy && go run stream.go
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"time"

	"example/mqpb"
	pb "example/streampb"

	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const topic = "orders-go"

// publish removes each batch from the list when it is stored.
func publish(ctx context.Context, client pb.StreamServiceClient, batches *[]*pb.PublishRequest) error {
	stream, err := client.Publish(ctx)
	if err != nil {
		return err
	}
	go func(all []*pb.PublishRequest) {
		for _, batch := range all {
			if stream.Send(batch) != nil {
				return // Recv has the reason
			}
		}
		stream.CloseSend()
	}(*batches)
	for {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		fmt.Println("stored batch", response.Sequence)
		*batches = (*batches)[1:]
	}
}

type consumer struct {
	count      int // of the messages that it still wants
	sequence   uint64
	unanswered map[uint64]*pb.ConsumeRequest // repeated on the next stream, or their messages would come again
}

func (c *consumer) consume(ctx context.Context, client pb.StreamServiceClient) error {
	stream, err := client.Consume(ctx)
	if err != nil {
		return err
	}
	stream.Send(&pb.ConsumeRequest{Kind: &pb.ConsumeRequest_Subscribe{Subscribe: &pb.Subscribe{Topic: topic, Group: "billing"}}})
	for _, request := range c.unanswered {
		stream.Send(request)
	}
	for {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		if batch := response.GetBatch(); batch != nil && c.count > 0 {
			for _, message := range batch.Messages {
				fmt.Println("received", string(message.Body))
				c.count--
			}
			c.sequence++
			settle := &pb.Settle{Handle: batch.Handle, Sequence: c.sequence}
			c.unanswered[c.sequence] = &pb.ConsumeRequest{Kind: &pb.ConsumeRequest_Settle{Settle: settle}}
			stream.Send(c.unanswered[c.sequence])
		}
		if settled := response.GetSettled(); settled != nil {
			delete(c.unanswered, settled.Sequence)
		}
		if c.count <= 0 {
			stream.CloseSend() // the server answers the rest and ends the stream
		}
	}
}

// repeat opens new streams until one ends in good order.
func repeat(run func() error) {
	for err := run(); err != io.EOF; err = run() {
		if code := status.Code(err); code != codes.Unavailable && code != codes.ResourceExhausted {
			log.Fatal(err)
		}
		log.Print(err)
		time.Sleep(200 * time.Millisecond)
	}
}

func order(number uint64) *mqpb.Message {
	return &mqpb.Message{Body: []byte(fmt.Sprint("order ", number)), SystemProperties: &mqpb.SystemProperties{MessageId: uuid.NewString()}}
}

func main() {
	connection, err := grpc.NewClient("127.0.0.1:8081", grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		log.Fatal(err)
	}
	defer connection.Close()
	client := pb.NewStreamServiceClient(connection)
	ctx := metadata.AppendToOutgoingContext(context.Background(), "x-mq-client-id", "example-"+uuid.NewString())

	var batches []*pb.PublishRequest
	for n := uint64(0); n < 3; n++ {
		batches = append(batches, &pb.PublishRequest{Topic: topic, Sequence: n, Messages: []*mqpb.Message{order(2 * n), order(2*n + 1)}})
	}
	repeat(func() error { return publish(ctx, client, &batches) })
	billing := consumer{count: 6, unanswered: map[uint64]*pb.ConsumeRequest{}}
	repeat(func() error { return billing.consume(ctx, client) })
}
