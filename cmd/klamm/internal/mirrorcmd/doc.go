// Package mirrorcmd has klamm mirror: the commands that copy topics from another cluster and promote
// them. The address and the login of the source come only from --source-config.
package mirrorcmd
