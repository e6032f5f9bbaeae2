package nodecmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/internal/bundle"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/telemetry"
)

// bundleFlags are the flags of cluster bundle.
type bundleFlags struct {
	cluster           cli.ClusterFlags
	node              cli.NodeFlags
	https             probeFlags
	certFile, keyFile string
	output            string
	listeners, logs   []string
	cpu               time.Duration

	versionLine string // for the manifest; no flag sets it
}

// bundleResult is the output of klamm cluster bundle --json.
type bundleResult struct {
	Path string `json:"path"`
	*bundle.Manifest
}

// NewBundle returns the command klamm cluster bundle. A bundle records the line that klamm version prints.
func NewBundle(versionLine string) *cobra.Command {
	f := bundleFlags{versionLine: versionLine}
	cmd := &cobra.Command{
		Use:   "bundle",
		Short: "Write an archive for a bug report, without secrets or records",
		Long: `Write the state of a cluster into a .tar.gz file. -c adds the configuration, the list of files and
the metadata of a node on this machine, which need not be running. --metrics adds the metrics and
Go profiles of nodes, and --log their log output. With any of these three flags, the command asks
a cluster only if a flag or a variable names one.

The archive has no passwords, keys or records. It has the names of hosts, topics, groups and users.

If a source fails, the command writes the rest, lists what is missing, and exits with 1.`,
		Example: `  klamm cluster bundle --profile prod --metrics node1:9404,node2:9404,node3:9404
  klamm cluster bundle -c server.properties --log <(journalctl -u klamm -o cat --since -1d)`,
		Args: cli.NoArgs,
		RunE: f.run,
	}
	f.cluster.Register(cmd)
	f.cluster.RegisterControllers(cmd)
	f.node.Register(cmd)
	cmd.Flags().Lookup("timeout").Usage = "how long to wait for the sources"
	cmd.Flags().StringVarP(&f.output, "output", "o", "", "file to create (default klamm-bundle-TIME.tar.gz)")
	cmd.Flags().StringArrayVar(&f.logs, "log", nil, "file or pipe with a node's log output (repeatable)")
	cmd.Flags().StringSliceVar(&f.listeners, "metrics", nil, "comma-separated list of metrics listeners, as HOST:PORT or https://HOST:PORT")
	cli.DurationFlag(cmd, &f.cpu, "cpu-profile", 5*time.Second, "with --metrics: length of the CPU profile; 0 takes none")
	cmd.Flags().StringVar(&f.https.caFile, "ca-file", "", "with https: PEM file of trusted certificates (default: the system's)")
	cmd.Flags().BoolVar(&f.https.insecure, "insecure", false, "with https: do not verify the certificate")
	cmd.Flags().StringVar(&f.certFile, "cert-file", "", "with https: PEM file of a client certificate")
	cmd.Flags().StringVar(&f.keyFile, "key-file", "", "with https: PEM file of its key (default: the certificate's file)")
	return cmd
}

func (f *bundleFlags) run(cmd *cobra.Command, _ []string) error {
	switch {
	case f.cluster.Timeout <= 0:
		return cli.Usagef("--timeout must be positive, got %v", f.cluster.Timeout)
	case f.cpu < 0 || f.cpu > telemetry.MaxCPUProfile || f.cpu%time.Second != 0:
		return cli.Usagef("--cpu-profile must be whole seconds from 0 to %v, got %v", telemetry.MaxCPUProfile, f.cpu)
	case f.output == "-":
		return cli.Usagef("--output must be a file; the archive cannot go to standard output")
	}
	parts, err := f.metricsParts()
	if err != nil {
		return err
	}
	for i, path := range f.logs {
		parts = append(parts, bundle.Log(i+1, path))
	}
	if f.node.Given() || len(f.node.Overrides) > 0 {
		parts = append(parts, bundle.Node(f.node.File, os.Environ(), f.node.Overrides)...)
	}
	if !f.asksCluster(cmd) {
		return f.write(cmd, parts)
	}
	cfg, err := f.cluster.Config(cmd)
	if err != nil {
		return err
	}
	return f.cluster.WithClient(cmd, func(_ context.Context, c *admin.Client) error {
		if len(cfg.Controllers) > 0 {
			return f.write(cmd, append(bundle.Quorum(c), parts...))
		}
		return f.write(cmd, append(bundle.Cluster(c), parts...))
	})
}

// asksCluster keeps the default cluster, which may be another one, out of the bundle of a named node.
func (f *bundleFlags) asksCluster(cmd *cobra.Command) bool {
	return cli.NamesCluster(cmd) || cli.VariableNamesCluster() || f.cluster.CommandConfig+os.Getenv(cli.CommandConfigVariable) != "" ||
		!slices.ContainsFunc([]string{"config", "metrics", "log"}, cmd.Flags().Changed)
}

func (f *bundleFlags) metricsParts() (parts []bundle.Part, _ error) {
	f.https.timeout = f.cluster.Timeout + f.cpu
	client, err := f.https.client()
	if err != nil {
		return nil, err
	}
	if f.certFile+f.keyFile != "" {
		certificate, err := tls.LoadX509KeyPair(f.certFile, cmp.Or(f.keyFile, f.certFile))
		if err != nil {
			return nil, cli.Usagef("--cert-file and --key-file: %w", err)
		}
		client.Transport.(*http.Transport).TLSClientConfig.Certificates = []tls.Certificate{certificate}
	}
	seen := make(map[string]bool)
	for _, address := range f.listeners {
		listener, err := probeURL([]string{address})
		if err != nil {
			return nil, err
		}
		if seen[listener.Host] {
			return nil, cli.Usagef("--metrics names %s twice", listener.Host)
		}
		seen[listener.Host] = true
		parts = append(parts, bundle.Metrics(client, listener, f.cpu)...)
	}
	return parts, nil
}

func (f *bundleFlags) write(cmd *cobra.Command, parts []bundle.Part) error {
	path := cmp.Or(f.output, "klamm-bundle-"+time.Now().UTC().Format("20060102T150405Z")+".tar.gz")
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("%w; choose another file with --output", err)
	}
	manifest, err := bundle.Write(cmd.Context(), file, f.versionLine, parts, f.cluster.Timeout)
	if err = errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	if err := cli.Show(cmd, &f.cluster, bundleResult{path, manifest}, printBundle); err != nil {
		return err
	}
	return cli.Incomplete(filesByReason(manifest.Files, func(f bundle.File) string { return f.Error }))
}

func printBundle(w io.Writer, r bundleResult) error {
	table := cli.NewTable(w)
	table.Row("wrote " + r.Path + "; it names hosts, topics, groups and users, so read it before you share it")
	table.Notes("note", filesByReason(r.Files, func(f bundle.File) string { return f.Note }))
	return table.Flush()
}

// filesByReason returns one line for each reason, with the files that have it.
func filesByReason(files []bundle.File, reasonOf func(bundle.File) string) (lines []string) {
	names := make(map[string][]string)
	for _, f := range files {
		if reason := reasonOf(f); reason != "" {
			names[reason] = append(names[reason], f.Name)
		}
	}
	for reason, files := range names {
		lines = append(lines, strings.Join(files, ", ")+": "+strings.ReplaceAll(reason, "\n", "; "))
	}
	slices.Sort(lines)
	return lines
}
