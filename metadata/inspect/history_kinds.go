package inspect

import (
	"strconv"
	"strings"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

// The kinds feature, quota, token and controller each stand for one table of the image. An
// object without a name is the whole table. The kind voters is not in the image.

// listing returns the kind and the name of the entry that a record is about.
func listing(rec record.Record) (kind, name string) {
	switch r := rec.(type) {
	case *record.FeatureLevel:
		return KindFeature, r.Name
	case *record.ClientQuota:
		return KindQuota, quotaEntity(r.Entity)
	case *record.DelegationToken:
		return KindToken, r.TokenID
	case *record.RemoveDelegationToken:
		return KindToken, r.TokenID
	case *record.RegisterController:
		return KindController, strconv.Itoa(int(r.ControllerID))
	case *record.UnregisterController:
		return KindController, strconv.Itoa(int(r.ControllerID))
	}
	return "", ""
}

func (o Object) lists(rec record.Record) bool {
	kind, name := listing(rec)
	return o.kind == kind && (o.name == "" || o.name == name)
}

// placeListed adds the entry that rec is about, or all of the object's for a nil record.
func (o Object) placeListed(root *Node, img *metadata.Image, rec record.Record) {
	if rec != nil {
		_, o.name = listing(rec)
	}
	place := func(entry record.Record) {
		if o.lists(entry) {
			root.place(entry, nil)
		}
	}
	switch o.kind {
	case KindFeature:
		for name, level := range img.Features() {
			place(&record.FeatureLevel{Name: name, Level: level})
		}
	case KindQuota:
		for entity, quotas := range img.Quotas() {
			for _, q := range quotas {
				place(&record.ClientQuota{Entity: entity, Key: q.Key, Value: q.Value})
			}
		}
	case KindToken:
		for token := range img.DelegationTokens() {
			place(token)
		}
	case KindController:
		for c := range img.Controllers() {
			place(&record.RegisterController{ControllerID: c.ID, IncarnationID: c.IncarnationID, Endpoints: c.Endpoints, Features: c.Features})
		}
	}
}

// control completes an event if a control record changes the voters of a dynamic quorum.
func (h *history) control(rec record.Control, event Event) {
	voters, _ := rec.(*record.Voters)
	if voters == nil {
		return
	}
	var list []string
	for _, v := range voters.Voters {
		list = append(list, voterText(v))
	}
	before := h.voters
	h.voters = strconv.Quote(strings.Join(list, ","))
	if event.Offset >= h.From {
		event.Record, event.Cause = "KRAFT_VOTERS", voters.Cause
	}
	event.Changes = []Change{{Path: "voters", From: before, To: h.voters}}
	for _, event.object = range h.objects {
		if event.object.kind == KindVoters {
			h.Events = append(h.Events, event)
		}
	}
}
