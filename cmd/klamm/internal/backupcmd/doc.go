// Package backupcmd has the commands for the data in a bucket: klamm backup, remote and restore.
package backupcmd
