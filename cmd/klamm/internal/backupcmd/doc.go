// Package backupcmd has klamm backup, the commands for the backup and the tiered topics in a bucket.
package backupcmd
