package kafkascripts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/security/clientfile"
	"github.com/klamm/klamm/protocol/client"
)

const (
	// defaultTimeout is the default.api.timeout.ms of Kafka's clients. Services that start together
	// with the broker rely on that wait.
	defaultTimeout = time.Minute
	// attemptTimeout keeps one unresponsive address from using up the whole wait.
	attemptTimeout = 10 * time.Second
	retryInterval  = 250 * time.Millisecond
)

// cluster holds the addresses and credentials that a command line names.
type cluster struct {
	admin.Config
	connection client.Config
}

// newCluster takes a list of bootstrap servers, and the path of a file of client properties, which may be empty.
func newCluster(servers, file string, s Streams) (*cluster, error) {
	c := &cluster{Config: admin.Config{
		KafkaOpts: os.Getenv("KAFKA_OPTS"),
		Timeout:   defaultTimeout,
		Wait:      true,
		// An engine ends a health check long before the timeout, and its log needs the reason.
		OnDelay: func(reason error) { fmt.Fprintln(s.Err, "still trying:", reason) },
	}}
	var err error
	if c.Servers, err = parseServers(servers); err != nil {
		return nil, err
	}
	if file != "" {
		var ignored []string
		if c.Properties, ignored, err = config.ReadClient(file, os.Environ()); err != nil {
			return nil, err
		}
		if len(ignored) > 0 {
			// A key may be a part of a secret whose line was broken. klamm's commands filter those out.
			fmt.Fprintf(s.Err, "warning: %s has keys without an effect; klamm topic list --command-config %[1]s names them\n", file)
		}
		clientfile.Properties(c.Properties).Unalias()
	}
	c.connection, err = clientfile.Properties(c.Properties).Connection(c.KafkaOpts)
	return c, err
}

// parseServers allows a protocol before an address, and an empty host, as Kafka's clients do.
func parseServers(list string) (addresses []string, _ error) {
	for text := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		if _, rest, ok := strings.Cut(text, "://"); ok {
			text = rest
		}
		if strings.HasPrefix(text, ":") {
			text = "localhost" + text
		}
		address, err := config.ParseAddress(text)
		if err != nil {
			return nil, fmt.Errorf("bootstrap server: %w", err)
		}
		addresses = append(addresses, address)
	}
	if len(addresses) == 0 {
		return nil, errors.New("expected --bootstrap-server HOST:PORT")
	}
	return addresses, nil
}

// request sends one request on a new connection.
func (c *cluster) request(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	conn, err := client.Dial(ctx, address, c.connection)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.Request(ctx, req)
}

// awaitMetadata asks the bootstrap servers in turn until a response passes the check. A broker may
// create the given topics, as it does for a producer.
func (c *cluster) awaitMetadata(ctx context.Context, check func(*kmsg.MetadataResponse) error, topics ...string) (*kmsg.MetadataResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = true
	req.Topics = []kmsg.MetadataRequestTopic{} // nil would ask for all topics
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	const quietAttempts = 4
	var reason error
	for attempt := 0; ; attempt++ {
		resp, err := c.request(ctx, c.Servers[attempt%len(c.Servers)], req)
		if err == nil {
			metadata := resp.(*kmsg.MetadataResponse)
			if err = check(metadata); err == nil {
				return metadata, nil
			}
		}
		// The deadline may interrupt the last attempt, whose error then says nothing about the cluster.
		if deadline, _ := ctx.Deadline(); reason == nil || time.Now().Before(deadline) {
			reason = err
		}
		if attempt == quietAttempts {
			c.OnDelay(reason)
		}
		if !wait.Sleep(ctx, retryInterval) {
			return nil, fmt.Errorf("timed out after %v: %w", c.Timeout, reason)
		}
	}
}
