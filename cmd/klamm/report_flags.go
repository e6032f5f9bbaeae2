package main

import "github.com/spf13/cobra"

// reportFlags are the flags of a command that asks brokers and prints text or JSON.
type reportFlags struct {
	clusterFlags
	asJSON bool
}

func (f *reportFlags) register(cmd *cobra.Command) {
	f.registerBrokers(cmd)
	cmd.Flags().BoolVar(&f.asJSON, "json", false, "print one JSON object")
}

func (f *reportFlags) check(cmd *cobra.Command) error {
	if !f.given() {
		return usagef("%s needs --bootstrap-server", cmd.CommandPath())
	}
	return f.clusterFlags.check(cmd)
}
