// Produces 0, 1, 2, ... to every partition with Sarama until stdin closes. Prints each confirmed round.
// Arguments: the brokers, the topic, the number of partitions, and the pause between rounds.
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/Shopify/sarama"
)

func must[T any](value T, err error) T {
	if failures, ok := err.(sarama.ProducerErrors); ok {
		err = failures[0]
	}
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	brokers, topic := strings.Split(os.Args[1], ","), os.Args[2]
	partitionCount, pause := must(strconv.Atoi(os.Args[3])), must(time.ParseDuration(os.Args[4]))

	config := sarama.NewConfig()
	config.Version = sarama.V2_1_0_0
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	// The default retries last 300 ms, which an election on a busy machine can outlast.
	config.Producer.Retry.Max = 50
	producer := must(sarama.NewSyncProducer(brokers, config))

	stop := make(chan struct{})
	go func() {
		must(io.Copy(io.Discard, os.Stdin))
		close(stop)
	}()
	for count := 0; ; count++ {
		value := sarama.StringEncoder(strconv.Itoa(count))
		messages := make([]*sarama.ProducerMessage, partitionCount)
		for i := range messages {
			messages[i] = &sarama.ProducerMessage{Topic: topic, Partition: int32(i), Value: value}
		}
		fmt.Println(must(count, producer.SendMessages(messages)))
		select {
		case <-stop:
			return
		case <-time.After(pause):
		}
	}
}
