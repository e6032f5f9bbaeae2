// Package securitycmd has the commands that control who may use a cluster, and how much: klamm acl,
// user, token and quota.
package securitycmd
