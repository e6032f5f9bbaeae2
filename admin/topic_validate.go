package admin

import (
	"cmp"
	"context"
)

// ValidateNewTopic asks whether CreateTopic would succeed, and creates nothing. It returns the topic
// with the defaults filled in, unless the principal lacks DescribeConfigs.
func (c *Client) ValidateNewTopic(ctx context.Context, t NewTopic) (NewTopic, error) {
	return call(ctx, c, func(ctx context.Context) (NewTopic, error) {
		configs := make(map[string]*string)
		for key, value := range t.Configs {
			configs[key] = &value
		}
		responses, err := c.adm.ValidateCreateTopics(ctx, cmp.Or(t.Partitions, -1), cmp.Or(t.ReplicationFactor, -1), configs, t.Name)
		resp := responses[t.Name]
		if err = cmp.Or(err, convert(resp.Err, resp.ErrMessage)); err != nil {
			return t, about("topic", t.Name, err)
		}
		if resp.NumPartitions > 0 {
			t.Partitions, t.ReplicationFactor = resp.NumPartitions, resp.ReplicationFactor
		}
		return t, nil
	})
}
