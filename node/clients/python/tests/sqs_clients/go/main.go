// Sends a message with the SDK for Go, receives it, and deletes it.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
)

func main() {
	ctx := context.Background()
	client := sqs.NewFromConfig(must(config.LoadDefaultConfig(ctx)), func(o *sqs.Options) {
		o.BaseEndpoint = aws.String(os.Args[1])
	})
	queue := must(client.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: aws.String("go")})).QueueUrl
	ann := types.MessageAttributeValue{DataType: aws.String("String"), StringValue: aws.String("ann")}
	must(client.SendMessage(ctx, &sqs.SendMessageInput{
		QueueUrl:          queue,
		MessageBody:       aws.String("grüße"),
		MessageAttributes: map[string]types.MessageAttributeValue{"from": ann},
	}))
	_, err := client.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: queue, MessageBody: aws.String("")})
	var coded interface{ ErrorCode() string }
	if !errors.As(err, &coded) || coded.ErrorCode() != "MissingParameter" {
		log.Fatal("an empty body got the wrong error: ", err)
	}
	received := must(client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{
		QueueUrl:              queue,
		WaitTimeSeconds:       5,
		MessageAttributeNames: []string{"All"},
	}))
	for _, message := range received.Messages {
		fmt.Println(*message.Body, "from", *message.MessageAttributes["from"].StringValue)
		must(client.DeleteMessage(ctx, &sqs.DeleteMessageInput{
			QueueUrl:      queue,
			ReceiptHandle: message.ReceiptHandle,
		}))
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
