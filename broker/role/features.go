package role

// SupportsMirrors makes the broker register support for klamm.mirror.version.
func (r *role) SupportsMirrors() bool { return r.Config.Mirrors.SourcesDir != "" }
