package sasl

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/security/sasl/jaas"
	"github.com/klamm/klamm/internal/security/sasl/kerberos"
	"github.com/klamm/klamm/internal/security/sasl/oauth"
	"github.com/klamm/klamm/internal/security/sasl/settings"
)

// The mechanisms, by their names in SaslHandshake.
const (
	plainName    = "PLAIN"
	scram256Name = "SCRAM-SHA-256"
	scram512Name = "SCRAM-SHA-512"
	oauthName    = oauth.Name
	gssapiName   = kerberos.Name
)

const (
	kafkaSecurity = "org.apache.kafka.common.security."

	plainModule    = kafkaSecurity + "plain.PlainLoginModule"
	scramModule    = kafkaSecurity + "scram.ScramLoginModule"
	oauthModule    = kafkaSecurity + "oauthbearer.OAuthBearerLoginModule"
	kerberosModule = "com.sun.security.auth.module.Krb5LoginModule"

	jaasKey          = "sasl.jaas.config"
	serverHandlerKey = "sasl.server.callback.handler.class"
	clientHandlerKey = "sasl.client.callback.handler.class"
	loginHandlerKey  = "sasl.login.callback.handler.class"
	loginClassKey    = "sasl.login.class"
)

// moduleOf maps each mechanism to its login module.
var moduleOf = map[string]string{
	plainName: plainModule, scram256Name: scramModule, scram512Name: scramModule,
	oauthName: oauthModule, gssapiName: kerberosModule,
}

// loginContext is the configuration of one mechanism, for either side.
type loginContext struct {
	ClientConfig
	keys     *settings.Reader
	sections []string // of the JAAS file, in the order of precedence
	modules  []jaas.Module
}

// loadContext finds the JAAS modules of a mechanism: in sasl.jaas.config, or else in the file.
// Finding none is not an error, since not every mechanism needs one.
func loadContext(cfg ClientConfig) (*loginContext, error) {
	if _, ok := moduleOf[cfg.Mechanism]; !ok {
		return nil, fmt.Errorf("klamm does not support the mechanism %q; use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or GSSAPI", cfg.Mechanism)
	}
	keys := settings.New(cfg.Get, cfg.Listener, cfg.Mechanism)
	c := &loginContext{ClientConfig: cfg, keys: keys, sections: []string{"KafkaClient"}}
	if c.Listener != "" {
		c.sections = []string{strings.ToLower(c.Listener) + ".KafkaServer", "KafkaServer"}
	}
	var err error
	source := keys.Name(jaasKey)
	if text, ok := keys.Own(jaasKey); ok {
		if c.modules, err = jaas.Parse(text); err == nil && len(c.modules) != 1 {
			err = fmt.Errorf("the value has %d login modules; it must have one", len(c.modules))
		}
	} else if c.JAASFile != "" {
		source = "JAAS file " + c.JAASFile
		c.modules, err = readSection(c.JAASFile, c.sections, c.Properties)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	builtIn := []string{plainModule, scramModule, oauthModule, kerberosModule}
	for _, module := range c.modules {
		if !slices.Contains(builtIn, module.Class) {
			return nil, fmt.Errorf("%s: klamm cannot load the login module %q; for %s, use %s", source, module.Class, c.Mechanism, moduleOf[c.Mechanism])
		}
	}
	return c, c.checkLoginClasses()
}

func readSection(file string, names []string, properties Properties) ([]jaas.Module, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	sections, err := jaas.ParseFile(string(text), properties)
	for _, name := range names {
		if modules := sections[name]; len(modules) > 0 {
			return modules, nil
		}
	}
	return nil, err
}

// module returns the first module of the mechanism's class.
func (c *loginContext) module() (jaas.Module, error) {
	for _, module := range c.modules {
		if module.Class == moduleOf[c.Mechanism] {
			return module, nil
		}
	}
	return jaas.Module{}, c.missing(moduleOf[c.Mechanism])
}

func (c *loginContext) missing(what string) error {
	var hint string
	if _, ok := c.Get(jaasKey); ok && c.Listener != "" {
		hint = " (a node ignores " + jaasKey + " without the mechanism's prefix)"
	}
	return fmt.Errorf("the JAAS configuration has no %s; set %s%s, or add it to the section %s of the file that -D%s names in KAFKA_OPTS",
		what, c.keys.Name(jaasKey), hint, strings.Join(c.sections, " or "), jaasFileProperty)
}

// checkLoginClasses refuses replacements of the classes with which Kafka logs in. Package
// oauth checks its login callback handler itself.
func (c *loginContext) checkLoginClasses() error {
	const defaultHandler = kafkaSecurity + "authenticator.AbstractLogin$DefaultLoginCallbackHandler"
	loginClass, clientHandler := "authenticator.DefaultLogin", "authenticator.SaslClientCallbackHandler"
	switch c.Mechanism {
	case oauthName:
		loginClass, clientHandler = "oauthbearer.internals.OAuthBearerRefreshingLogin", "oauthbearer.internals.OAuthBearerSaslClientCallbackHandler"
	case gssapiName:
		loginClass, clientHandler = "kerberos.KerberosLogin", "kerberos.KerberosClientCallbackHandler"
	}
	c.keys.CheckClass(loginClassKey, kafkaSecurity+loginClass)
	c.keys.CheckClass(clientHandlerKey, kafkaSecurity+clientHandler)
	// A node ignores the handler without the mechanism's prefix, which is often meant for OAuth.
	if _, own := c.keys.Own(loginHandlerKey); own && c.Mechanism != oauthName {
		c.keys.CheckClass(loginHandlerKey, defaultHandler)
	}
	return c.keys.Err()
}

// checkServerHandler refuses a server callback handler other than Kafka's default. Kafka
// ignores the key without the mechanism's prefix, so there it may name any of Kafka's classes.
func (c *loginContext) checkServerHandler(builtIn string) error {
	class, _ := c.keys.Raw(serverHandlerKey)
	if _, own := c.keys.Own(serverHandlerKey); own || !strings.HasPrefix(class, kafkaSecurity) {
		c.keys.CheckClass(serverHandlerKey, kafkaSecurity+builtIn)
	}
	return c.keys.Err()
}

func (c *loginContext) oauthConfig() oauth.Config {
	static := c.keys
	if c.Static != nil {
		static = settings.New(c.Static, c.Listener, c.Mechanism)
	}
	module, err := c.module()
	return oauth.Config{Keys: c.keys, Static: static, Options: module.Options, NoModule: err, Properties: c.Properties, Log: c.Log}
}

func (c *loginContext) kerberosConfig() (kerberos.Config, error) {
	module, err := c.module()
	return kerberos.Config{Keys: c.keys, Module: module, Properties: c.Properties, Log: c.Log}, err
}
