// Package securitycmd has the commands that control who may use a cluster, and how much: klamm acl,
// user and quota.
package securitycmd
