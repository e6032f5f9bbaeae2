package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/security/clientfile"
)

// The login of a command without flags.
const (
	UserVariable     = "KLAMM_USERNAME"
	PasswordVariable = "KLAMM_PASSWORD"
)

// loginFlags override the client properties.
type loginFlags struct {
	user, password, passwordFile string
	mechanism, protocol, caFile  string
	setsPassword                 bool // see RegisterSettingPassword
}

func (f *loginFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.user, "username", "", "user to log in as; the password is $"+PasswordVariable+", or is asked for (default $"+UserVariable+")")
	cmd.Flags().StringVar(&f.passwordFile, "password-file", "", "file with the password of --username")
	cmd.Flags().StringVar(&f.password, "password", "", "password of --username, which others can see in the list of processes")
	cmd.Flags().StringVar(&f.mechanism, "sasl-mechanism", "", "SCRAM-SHA-512, SCRAM-SHA-256 or PLAIN (default: each is tried in this order, but PLAIN only with TLS)")
	cmd.Flags().StringVar(&f.protocol, "security-protocol", "", "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL (with --username, the default is TLS if the listener has it)")
	cmd.Flags().StringVar(&f.caFile, "tls-ca", "", "PEM file with the certificates to trust; implies TLS (default: the system's certificates)")
	_ = cmd.Flags().MarkHidden("password") // the flag exists
}

// apply puts the flags into the properties.
func (f *loginFlags) apply(cmd *cobra.Command, p clientfile.Properties) error {
	if f.user != "" {
		setUser(p, f.user)
	} else if cmd.Flags().Changed("username") {
		return Usagef("--username is empty")
	}
	if f.caFile != "" {
		maps.DeleteFunc(p, func(key, _ string) bool {
			return strings.HasPrefix(key, "ssl.truststore.") || key == clientfile.VerifyKey
		})
		protocol := "SSL"
		if p.UsesSASL() {
			protocol = "SASL_SSL"
		}
		p[clientfile.CAKey], p[clientfile.ProtocolKey] = f.caFile, protocol
	}
	for _, choice := range [...]struct{ flag, key, value string }{
		{"--security-protocol", clientfile.ProtocolKey, f.protocol}, {"--sasl-mechanism", clientfile.MechanismKey, f.mechanism},
	} {
		value, err := clientfile.Choose(choice.key, choice.value)
		if err != nil {
			return Usagef("%s is %w", choice.flag, err)
		}
		if value != "" {
			p[choice.key] = value
		}
	}
	switch protocol := p[clientfile.ProtocolKey]; {
	case f.user+f.mechanism != "" && !p.UsesSASL():
		return Usagef("a login needs --username, and SASL_SSL or SASL_PLAINTEXT if --security-protocol is given")
	case f.caFile != "" && !strings.HasSuffix(protocol, "SSL"):
		return Usagef("--tls-ca needs TLS, which %s does not have", protocol)
	}
	return f.applyPassword(cmd, p)
}

func (f *loginFlags) applyPassword(cmd *cobra.Command, p clientfile.Properties) (err error) {
	switch {
	case f.password+f.passwordFile == "":
	case f.password != "" && f.passwordFile != "":
		return Usagef("%s takes one of --password and --password-file", cmd.CommandPath())
	case !hasUser(p), f.user == "" && f.setsPassword:
		return Usagef("--password and --password-file belong to --username, with which the command logs in; klamm user set reads a new password from standard input")
	case f.password != "":
		Warnf(cmd, "others can see --password in the list of processes; use $%s, --password-file or the prompt", PasswordVariable)
		p[clientfile.PasswordKey] = f.password
	default:
		if p[clientfile.PasswordKey], err = readPasswordFile(f.passwordFile); err != nil {
			return Usagef("--password-file: %w", err)
		}
	}
	return nil
}

// hasUser reports whether sasl.username is the login.
func hasUser(p clientfile.Properties) bool {
	mechanism := strings.ToUpper(p.Text(clientfile.MechanismKey))
	return p.UsesSASL() && p[clientfile.UserKey] != "" && p[clientfile.JAASKey] == "" && mechanism != "GSSAPI" && mechanism != "OAUTHBEARER"
}

// setUser replaces the login of the properties, and keeps their TLS.
func setUser(p clientfile.Properties, user string) {
	if p[clientfile.UserKey] != user {
		delete(p, clientfile.PasswordKey)
	}
	p[clientfile.UserKey] = user
	maps.DeleteFunc(p, func(key, value string) bool {
		value = strings.ToUpper(strings.TrimSpace(value))
		return key == clientfile.JAASKey || strings.HasPrefix(key, "sasl.kerberos.") || strings.HasPrefix(key, "sasl.login.") ||
			(key == clientfile.MechanismKey && (value == "GSSAPI" || value == "OAUTHBEARER")) || (key == clientfile.ProtocolKey && value == "PLAINTEXT")
	})
	if strings.EqualFold(p.Text(clientfile.ProtocolKey), "SSL") {
		p[clientfile.ProtocolKey] = "SASL_SSL"
	}
}

// readPasswordFile returns the only line that is not empty. The file may be a pipe.
func readPasswordFile(path string) (string, error) {
	const maxBytes = 64 << 10
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxBytes))
	password := string(bytes.Trim(bytes.TrimPrefix(data, []byte(ByteOrderMark)), "\r\n"))
	switch {
	case err != nil:
		return "", err
	case IsUTF16(data):
		return "", ErrUTF16
	case password == "" || len(data) == maxBytes || strings.ContainsAny(password, "\r\n"):
		return "", fmt.Errorf("%s must have one line, with the password", path)
	}
	return password, nil
}

var errNoTerminal = errors.New("there is no terminal")

// askPassword reads from the terminal, because standard input may have records. It does not ask if
// standard error is redirected, as it is for completion.
func askPassword(cmd *cobra.Command, prompt string) (string, error) {
	out, ok := fileOf(cmd.ErrOrStderr())
	if !ok || !term.IsTerminal(int(out.Fd())) {
		return "", errNoTerminal
	}
	tty, err := os.OpenFile(system.TerminalPath, os.O_RDWR, 0)
	if err != nil {
		return "", errNoTerminal
	}
	defer tty.Close()
	// In raw mode Ctrl-C ends the read with an error, so the terminal is always restored.
	state, err := term.MakeRaw(int(tty.Fd()))
	if err != nil {
		return "", err
	}
	defer term.Restore(int(tty.Fd()), state)
	// Windows has separate files for the console's input and its output.
	terminal := struct {
		io.Reader
		io.Writer
	}{tty, out}
	password, err := term.NewTerminal(terminal, "").ReadPassword(termsafe.Line(prompt))
	if err != nil {
		return "", errors.New("no password was entered")
	}
	return password, nil
}

// logIn completes the login from the variables, the flags and the terminal, and asks the cluster for
// what is still open.
func (f *ClusterFlags) logIn(cmd *cobra.Command, cfg *admin.Config, isProfile bool) error {
	p := clientfile.Properties(cfg.Properties)
	// A file that a flag names may be that of another cluster, with a login of its own or with none.
	ownLogin := (f.profile != "" || f.CommandConfig != "") && (p[clientfile.UserKey]+p[clientfile.JAASKey] != "" || (p[clientfile.ProtocolKey] != "" && !p.UsesSASL()))
	user, password := os.Getenv(UserVariable), os.Getenv(PasswordVariable)
	if user != "" && !ownLogin && f.login.user == "" {
		setUser(p, user)
	} else if !isProfile && f.login == (loginFlags{}) && p.Text(clientfile.ProtocolKey) == "" && p.UsesSASL() {
		// This is the default of Java and librdkafka, whose file this is.
		p[clientfile.ProtocolKey] = "PLAINTEXT"
		Warnf(cmd, "%s has no %s, so %s is not used; to log in, set that key or pass --username", f.File, clientfile.ProtocolKey, clientfile.UserKey)
	}
	if err := f.login.apply(cmd, p); err != nil {
		return err
	}
	// The variable's password is that of the variable's user, if there is one.
	forThisUser := password != "" && (user == "" || user == p[clientfile.UserKey]) && f.login.password+f.login.passwordFile == ""
	if hasUser(p) && forThisUser && (p[clientfile.PasswordKey] == "" || (!ownLogin && user != "")) {
		p[clientfile.PasswordKey] = password
	}
	if err := cmp.Or(p.CheckInUse(), p.Translate(cfg.KafkaOpts)); err != nil {
		return f.settingsError(err)
	}
	warnIfUnverified(cmd, p)
	if !hasUser(p) {
		return nil
	}
	if p[clientfile.PasswordKey] == "" {
		password, err := askPassword(cmd, fmt.Sprintf("Password of %s at %s: ", p[clientfile.UserKey], f.name))
		if password == "" {
			return Usagef("%s needs a password, and %w; set %s, or pass --password-file", p[clientfile.UserKey], cmp.Or(err, errors.New("none was entered")), PasswordVariable)
		}
		p[clientfile.PasswordKey] = password
	}
	if p[clientfile.ProtocolKey] != "" && p[clientfile.MechanismKey] != "" {
		return nil
	}
	return f.chooseLogin(cmd, cfg)
}

// removeLogin leaves the properties for clientfile.Properties.WithPassword, and checks that this will accept them.
func (f *ClusterFlags) removeLogin(cmd *cobra.Command, p clientfile.Properties) error {
	if f.login.user+f.login.password+f.login.passwordFile != "" {
		return Usagef("with --login, each user enters their own name and password; remove --username and its password")
	}
	if p[clientfile.UserKey]+p[clientfile.JAASKey] != "" {
		Warnf(cmd, "the credentials in %s are not used, because each user logs in with their own", f.File)
	}
	// The flags and the checks need a user, to know that the connections will have a login.
	const anyone = "anyone"
	maps.DeleteFunc(p, func(key, _ string) bool { return strings.HasPrefix(key, "sasl.") && key != clientfile.MechanismKey })
	p[clientfile.UserKey] = anyone
	defer delete(p, clientfile.UserKey)
	if err := f.login.apply(cmd, p); err != nil {
		return err
	}
	trial, err := p.WithPassword(anyone, anyone)
	if err := cmp.Or(p.CheckInUse(), err); err != nil {
		return f.settingsError(err)
	}
	warnIfUnverified(cmd, p)
	trial[clientfile.ProtocolKey] = cmp.Or(trial.Text(clientfile.ProtocolKey), "SASL_SSL")
	trial[clientfile.MechanismKey] = "PLAIN"
	if _, err := trial.Connection(""); err != nil { // it reads the key store and the trust store
		return f.settingsError(err)
	}
	return nil
}

func warnIfUnverified(cmd *cobra.Command, p clientfile.Properties) {
	if strings.EqualFold(p.Text(clientfile.VerifyKey), "false") && p.MayUseTLS() {
		Warnf(cmd, "%s=false: anyone on the network can pose as the cluster", clientfile.VerifyKey)
	}
}

func (f *ClusterFlags) chooseLogin(cmd *cobra.Command, cfg *admin.Config) error {
	choosing := *cfg
	if f.LoginTimeout > 0 {
		choosing.Timeout, choosing.Wait = f.LoginTimeout, true
	} else if f.waitLimit > 0 {
		choosing.Timeout = f.waitLimit
	}
	began := time.Now()
	chosen, err := admin.ChooseLogin(cmd.Context(), choosing)
	if err != nil {
		return err
	}
	f.loginTime = time.Since(began)
	switch protocol := chosen[clientfile.ProtocolKey]; {
	case protocol == "PLAINTEXT", protocol == "SSL":
		Warnf(cmd, "the listener takes no login, so the user name %s is not used", chosen[clientfile.UserKey])
	case protocol == "SASL_PLAINTEXT" && cfg.Properties[clientfile.ProtocolKey] == "" && slices.ContainsFunc(slices.Concat(cfg.Servers, cfg.Controllers), isRemote):
		Warnf(cmd, "the listener has no TLS, so the connection is not encrypted; pass --security-protocol SASL_SSL to refuse that, or SASL_PLAINTEXT to accept it")
	}
	cfg.Properties = chosen
	return nil
}

func isRemote(address string) bool {
	host, _, _ := net.SplitHostPort(address) // it has been parsed
	ip, err := netip.ParseAddr(host)
	return host != "localhost" && (err != nil || !ip.IsLoopback())
}
