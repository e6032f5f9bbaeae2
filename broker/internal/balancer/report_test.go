package balancer

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
)

type silentController struct{}

func (silentController) Do(ctx context.Context, _ kmsg.Request) (kmsg.Response, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestStatusDoesNotWaitForASilentController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{Controller: silentController{}}, zerolog.Nop())
		p := &pass{steps: []step{{}}, report: balancerstate.Report{Work: []balancerstate.Work{{Topic: "secret", Partitions: 2}}}}
		go s.sendAll(t.Context(), p)
		ctx, cancel := context.WithTimeout(t.Context(), requestTimeout/2)
		defer cancel()
		report := s.freshReport(ctx, func(string) bool { return false })
		if report == nil || !strings.Contains(strings.Join(report.Notes, " "), "The controller has not responded") {
			t.Fatalf("the report is %+v", report)
		}
		if w := report.Work[0]; w.Partitions != 2 || w.Topic != "" {
			t.Errorf("the work is %+v, want two partitions without a name", w)
		}
	})
}
