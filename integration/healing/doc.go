// Package healing tests that damaged replicas are repaired, and that replicas which are
// damaged or on a full disk hand over their leadership.
package healing
