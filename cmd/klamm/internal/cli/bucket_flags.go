package cli

import (
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/node/single"
)

// BucketFlags name the bucket of a command that accesses it directly.
type BucketFlags struct {
	node NodeFlags
	dir  string
}

// Register adds --config, --override and --remote-dir.
func (f *BucketFlags) Register(cmd *cobra.Command) {
	f.node.Register(cmd)
	cmd.Flags().Lookup("config").Usage = "a broker's server.properties, for the bucket and its keys"
	cmd.Flags().StringVar(&f.dir, "remote-dir", "", "in place of --config: the --remote-dir of a development node")
}

// Named reports whether a flag gives a bucket.
func (f *BucketFlags) Named() bool { return f.dir != "" || f.node.Named() }

// Node returns --config and --override, for a command that also reads the node's own files.
func (f *BucketFlags) Node() *NodeFlags { return &f.node }

// Open returns the bucket that the flags name.
func (f *BucketFlags) Open(cmd *cobra.Command) (admin.Bucket, error) {
	cfg, err := f.LoadNode(cmd)
	if err != nil {
		return admin.Bucket{}, err
	}
	return admin.BucketOf(cfg), nil
}

// LoadNode returns the configuration that names the bucket. With --remote-dir, it has only the URL.
func (f *BucketFlags) LoadNode(cmd *cobra.Command) (*config.Config, error) {
	if f.dir != "" && f.node.Named() {
		return nil, Usagef("%s takes one of --config and --remote-dir", cmd.CommandPath())
	}
	if f.dir != "" {
		dir, err := filepath.Abs(f.dir)
		return &config.Config{Remote: config.Remote{URL: single.RemoteURL(dir)}}, err
	}
	cfg, err := f.node.LoadOffline(cmd)
	if err != nil {
		return nil, err
	}
	if cfg.Remote.URL == "" {
		return nil, Usagef("the configuration has no klamm.remote.url; give --config the file of a broker with tiered storage")
	}
	return cfg, nil
}

// BackupFlags name a backup.
type BackupFlags struct {
	BucketFlags
	Store string
}

// Register adds the flags of the bucket, and --store.
func (f *BackupFlags) Register(cmd *cobra.Command) {
	f.BucketFlags.Register(cmd)
	cmd.Flags().StringVar(&f.Store, "store", "", "store ID of the backup, if the bucket has several")
}

// Find looks up the backup in its bucket. It refuses a command line that also names a cluster.
func (f *BackupFlags) Find(cmd *cobra.Command) (admin.BackupStore, error) {
	if NamesCluster(cmd) {
		return admin.BackupStore{}, Usagef("%s takes either a backup or a cluster, not both", cmd.CommandPath())
	}
	bucket, err := f.Open(cmd)
	if err != nil {
		return admin.BackupStore{}, err
	}
	return bucket.FindBackup(cmd.Context(), f.Store)
}
