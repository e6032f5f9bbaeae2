package console

import (
	"context"
	"maps"
	"slices"
	"strings"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/protocol"
)

// user is a name that has a SCRAM credential or an ACL.
type user struct {
	name        string
	credentials []admin.Credential
	rules       int
}

func usersOf(credentials []admin.Credential, acls []admin.ACL) (all []user) {
	users := map[string]user{}
	for _, credential := range credentials {
		users[credential.User] = user{name: credential.User, credentials: append(users[credential.User].credentials, credential)}
	}
	for _, acl := range acls {
		if name, ok := strings.CutPrefix(acl.Principal, "User:"); ok && name != "*" {
			users[name] = user{name, users[name].credentials, users[name].rules + 1}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(users)) {
		all = append(all, users[name])
	}
	return all
}

func (v *viewer) users(ctx context.Context, q query) (g.Node, error) {
	top := title("Users", nil, "Those with a SCRAM credential or an ACL. The cluster does not store the users of PLAIN, OAuth, Kerberos or certificates.")
	credentials, err := v.cluster.Credentials(ctx)
	if err != nil {
		return group(top, g.Iff(isDenial(err), func() g.Node { return v.tokensCard(ctx, q) })), err
	}
	var problems []string
	acls, aclErr := v.cluster.ACLs(ctx, admin.ACLFilter{})
	if aclErr != nil && protocol.CodeOf(aclErr) != protocol.ErrSecurityDisabled {
		problems = append(problems, "The ACLs are unknown: "+aclErr.Error())
	}
	users := slices.DeleteFunc(usersOf(credentials, acls), func(u user) bool { return !q.matches(u.name) })
	list := pagedTable(q, users, []string{"User.name", "Credentials.text", "ACLs.num"}, func(u user) []any {
		mechanisms := g.Map(u.credentials, func(credential admin.Credential) g.Node {
			return group(el("span.whole", pill(accent, credential.Mechanism), " ", el("small", number(credential.Iterations), " iterations")), " ")
		})
		rules := link(to("/acls", "q", "User:"+u.name+" may"), counted(u.rules, "rule"))
		return []any{named(u.name), choose[g.Node](len(mechanisms) > 0, mechanisms, muted("None stored")), choose(u.rules > 0, rules, g.Text("–"))}
	})
	if len(users) == 0 && q.filterText() == "" {
		list = empty("No user has a SCRAM credential or an ACL. klamm user --help says how to add one.")
	}
	return group(top, notice(warn, problems), card(q.form(nil, q.search("Filter by name"), submit("Apply")), list), v.tokensCard(ctx, q)), nil
}

// tokens replaces the page of users for a principal without Describe on the cluster, who still sees their own tokens.
func (v *viewer) tokens(ctx context.Context, q query) (g.Node, error) {
	return group(title("Tokens", nil, "The delegation tokens that "+v.principal()+" owns, or may renew or describe."), v.tokensCard(ctx, q)), nil
}

// tokensCard never has a token's HMAC, which is its password.
func (v *viewer) tokensCard(ctx context.Context, q query) g.Node {
	tokens, err := v.cluster.Tokens(ctx)
	tokens = slices.DeleteFunc(tokens, func(t admin.Token) bool { return !q.matches(t.Owner, t.ID) })
	top := cardTop("Delegation tokens", g.If(len(tokens) > pageRows, group("The newest ", pageRows, " of ", number(len(tokens)))), "", "")
	switch code := protocol.CodeOf(err); {
	case code == protocol.ErrDelegationTokenAuthDisabled:
		return card(top, empty("The cluster has no delegation tokens, because delegation.token.secret.key is not set."))
	case code == protocol.ErrDelegationTokenRequestNotAllowed:
		return card(top, empty("Tokens are listed only if the console logs in with SASL or a certificate."))
	case err != nil:
		return card(top, empty("The tokens are unknown: "+err.Error()))
	}
	slices.Reverse(tokens)
	return card(top, table(tokens[:min(len(tokens), pageRows)], []string{"Owner.name", "Token ID.mono", "Renewers.text", "Issued", "Expires"}, func(t admin.Token) []any {
		return []any{named(t.Owner), t.ID, breakable(clip(choose(len(t.Renewers) > 0, strings.Join(t.Renewers, ", "), "–"))), utc(t.Issued), utc(t.Expires)}
	}))
}
