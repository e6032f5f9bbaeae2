package peer

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol/server"
)

var errNoClusterAction = errors.New("the requesting broker lacks ClusterAction on the cluster")

// ServeTagged adds a request between brokers to the handler of ListOffsets. The request and its
// response travel as JSON in a tagged field, which Kafka and earlier releases ignore. setError puts
// an error into the response.
func ServeTagged[In, Out any](api server.API, tag wire.Tag, handle func(context.Context, In) (Out, error), setError func(*Out, error)) server.API {
	next := api.Handle
	api.Handle = func(ctx context.Context, req *server.Request) server.Answer {
		body := req.Body.(*kmsg.ListOffsetsRequest)
		text, ok := tag.Lookup(&body.UnknownTags)
		if !ok {
			return next(ctx, req)
		}
		var in In
		err := errNoClusterAction
		if req.Allows(kmsg.ACLOperationClusterAction, kmsg.ACLResourceTypeCluster, auth.ClusterName) {
			err = json.Unmarshal(text, &in)
		}
		resp := body.ResponseKind().(*kmsg.ListOffsetsResponse)
		return server.Answer{Wait: func(ctx context.Context) server.Answer {
			var out Out
			if err == nil {
				out, err = handle(ctx, in)
			}
			if err != nil {
				setError(&out, err)
			}
			text, _ := json.Marshal(out) // numbers and strings always marshal
			tag.Set(&resp.UnknownTags, text)
			return server.Answer{Response: resp}
		}}
	}
	return api
}
