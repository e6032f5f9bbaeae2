// Package recovery tests elections among replicas of which none is known to be complete, the
// copies that replicas keep of what they give up, and the klamm partition commands.
package recovery
