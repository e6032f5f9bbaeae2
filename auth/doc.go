// Package auth evaluates ACLs, with the semantics of Kafka's StandardAuthorizer.
//
// An Authorizer decides whether a client may perform an operation on a resource. A Filter
// selects ACLs for DescribeAcls and DeleteAcls. Both are pure functions of a metadata image;
// internal/request/access applies the decisions to requests.
//
//	a := auth.Authorizer{SuperUsers: []string{"User:admin"}}
//	d := a.Decide(img, client, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "orders")
//
// Unlike Kafka, which compares text, an ACL's host matches any spelling of the client's
// address, so a rule for ::1 takes effect.
//
// Start reading at Authorizer.Decide.
package auth
