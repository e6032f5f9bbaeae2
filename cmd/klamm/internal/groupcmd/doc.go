// Package groupcmd has the commands for the state that coordinators keep: klamm group and txn.
package groupcmd
