package offline

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/node/ownname"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
)

// setQuorum decides where the voters are: in the configuration, or in the
// checkpoint.
func (p *formatPlan) setQuorum(cfg *config.Config, opts FormatOptions) error {
	chosen := 0
	for _, given := range []bool{opts.Standalone, opts.NoInitialControllers, opts.InitialControllers != ""} {
		if given {
			chosen++
		}
	}
	dynamic := opts.Standalone || opts.InitialControllers != ""
	switch {
	case chosen > 1:
		return invalidf("--standalone, --initial-controllers and --no-initial-controllers are mutually exclusive")
	case dynamic && len(cfg.Quorum.Voters) > 0:
		return invalidf("You cannot specify controller.quorum.voters and format the node with --initial-controllers or --standalone. "+
			"If you want to use dynamic quorum, please remove controller.quorum.voters from %s and specify controller.quorum.bootstrap.servers instead.", cfg.File)
	case dynamic && !cfg.Node.IsController:
		return invalidf("%s: process.roles has no controller, and only controllers vote: leave --standalone and --initial-controllers out", cfg.File)
	case !cfg.Node.IsController || len(cfg.Quorum.Voters) > 0:
		return nil
	case len(cfg.Quorum.Controllers) > 0 && !opts.NoInitialControllers:
		founded, err := isFounded(cfg.Quorum)
		switch {
		case err != nil:
			return err
		case founded && dynamic:
			return invalidf("%s (klamm.quorum.founded.file) shows that the cluster exists, and this would found a second one; "+
				"leave out --standalone and --initial-controllers to join it", cfg.Quorum.FoundedFile)
		case founded:
			p.quorum = snapshot.Quorum{Version: 1}
			return nil
		case !dynamic:
			p.unattended = true // they start as a static quorum, all together
			return nil
		}
	case chosen == 0:
		return invalidf("Because controller.quorum.voters is not set on this controller, you must specify one of the following: " +
			"--standalone, --initial-controllers, or --no-initial-controllers.")
	case opts.NoInitialControllers:
		p.quorum = snapshot.Quorum{Version: 1}
		return nil
	}
	if opts.InitialControllers != "" {
		voters, err := parseInitialControllers(opts.InitialControllers, cfg.Listeners.AdvertisedController[0].Name)
		if err != nil {
			return invalidf("--initial-controllers %s: %w", opts.InitialControllers, err)
		}
		for _, v := range voters {
			if v.ID == cfg.Node.ID {
				p.directory = v.DirectoryID
			}
		}
		p.quorum = snapshot.Quorum{Version: 1, Voters: &record.Voters{Voters: voters}}
		return nil
	}
	voter := record.Voter{ID: cfg.Node.ID, MaxKRaft: 1}
	for _, l := range cfg.Listeners.AdvertisedController {
		if l.Host == "" {
			var err error
			if l.Host, err = ownname.Find(nil, zerolog.Nop()); err != nil {
				return fmt.Errorf("find this machine's name: %w; add %s with a host to advertised.listeners", err, l.Name)
			}
		}
		voter.Endpoints = append(voter.Endpoints, record.VoterEndpoint{Name: l.Name, Host: l.Host, Port: uint16(l.Port)})
	}
	voter.DirectoryID = p.directory
	p.quorum = snapshot.Quorum{Version: 1, Voters: &record.Voters{Voters: []record.Voter{voter}}}
	return nil
}

// isFounded reports whether klamm.quorum.founded.file exists. Its absence proves nothing if its
// directory is missing, or if the controllers could not have created it.
func isFounded(q config.Quorum) (bool, error) {
	if q.FoundedFile == "" {
		return false, nil
	}
	_, err := os.Stat(q.FoundedFile)
	if err == nil {
		return true, nil
	}
	dir := filepath.Dir(q.FoundedFile)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err = os.Stat(dir); err == nil && q.CreateFoundedFile {
			err = checkWritable(dir)
		}
	}
	if err != nil {
		return false, fmt.Errorf("cannot tell whether the cluster is new; mount a writable directory for klamm.quorum.founded.file: %w", err)
	}
	return false, nil
}

func checkWritable(dir string) error {
	f, err := os.CreateTemp(dir, ".klamm-")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// votes reports whether a node is one of the voters that the quorum begins with.
func (p *formatPlan) votes(id protocol.NodeID) bool {
	return p.quorum.Voters != nil && slices.ContainsFunc(p.quorum.Voters.Voters, func(v record.Voter) bool { return v.ID == id })
}

// parseInitialControllers reads ID@HOST:PORT:DIRECTORY,... of controllers that all
// listen under the same name.
func parseInitialControllers(text, listener string) ([]record.Voter, error) {
	var voters []record.Voter
	for entry := range strings.SplitSeq(text, ",") {
		v, err := parseInitialController(strings.TrimSpace(entry))
		if err != nil {
			return nil, err
		}
		for _, other := range voters {
			if other.ID == v.ID {
				return nil, invalidf("node %d is listed twice", v.ID)
			}
			if other.DirectoryID == v.DirectoryID {
				return nil, invalidf("directory %s is listed twice", v.DirectoryID)
			}
		}
		v.Endpoints[0].Name = listener
		voters = append(voters, v)
	}
	slices.SortFunc(voters, func(a, b record.Voter) int { return cmp.Compare(a.ID, b.ID) })
	return voters, nil
}

// parseInitialController reads ID@HOST:PORT:DIRECTORY.
func parseInitialController(text string) (record.Voter, error) {
	at := strings.LastIndex(text, ":")
	if at < 0 {
		return record.Voter{}, invalidf("%q: expected ID@HOST:PORT:DIRECTORY, with a directory ID from klamm storage random-uuid", text)
	}
	dir, err := protocol.ParseUUID(text[at+1:])
	if err != nil || dir == protocol.ZeroUUID {
		return record.Voter{}, invalidf("%q is not a valid directory ID; klamm storage random-uuid generates one", text[at+1:])
	}
	voter, err := config.ParseVoter(text[:at])
	if err != nil {
		return record.Voter{}, err
	}
	if net.ParseIP(voter.Host).IsUnspecified() {
		return record.Voter{}, invalidf("other nodes cannot connect to the wildcard address %s; use the controller's advertised address", voter.Address())
	}
	return record.Voter{
		ID: voter.ID, DirectoryID: dir, MaxKRaft: 1, Endpoints: []record.VoterEndpoint{{Host: voter.Host, Port: uint16(voter.Port)}},
	}, nil
}
