package refusal

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fillShares is for the APIs of share groups, apart from their membership.
func (e cause) fillShares(req kmsg.Request, resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.DescribeShareGroupOffsetsResponse:
		resp.Groups = each(req.(*kmsg.DescribeShareGroupOffsetsRequest).Groups, func(g kmsg.DescribeShareGroupOffsetsRequestGroup) kmsg.DescribeShareGroupOffsetsResponseGroup {
			return kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: g.GroupID, ErrorCode: e.code, ErrorMessage: e.message}
		})
	case *kmsg.InitializeShareGroupStateResponse, *kmsg.ReadShareGroupStateResponse, *kmsg.WriteShareGroupStateResponse,
		*kmsg.DeleteShareGroupStateResponse, *kmsg.ReadShareGroupStateSummaryResponse:
		e.fillShareState(reflect.ValueOf(req).Elem(), reflect.ValueOf(resp).Elem())
	}
}

// fillShareState fails every partition. The five share state APIs have the same field names.
func (e cause) fillShareState(req, resp reflect.Value) {
	mirror(req, resp, "Topics", func(topic, out reflect.Value) {
		out.FieldByName("TopicID").Set(topic.FieldByName("TopicID"))
		mirror(topic, out, "Partitions", func(partition, out reflect.Value) {
			out.Addr().Interface().(interface{ Default() }).Default()
			out.FieldByName("Partition").Set(partition.FieldByName("Partition"))
			out.FieldByName("ErrorCode").SetInt(int64(e.code))
			out.FieldByName("ErrorMessage").Set(reflect.ValueOf(e.message))
		})
	})
}

// mirror gives out's list one item for each item of in's list of the same name.
func mirror(in, out reflect.Value, list string, fill func(in, out reflect.Value)) {
	from, to := in.FieldByName(list), out.FieldByName(list)
	to.Set(reflect.MakeSlice(to.Type(), from.Len(), from.Len()))
	for i := range from.Len() {
		fill(from.Index(i), to.Index(i))
	}
}
