package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// Credential is a user's SCRAM credential, without its secret.
type Credential struct {
	User       string `json:"user"`
	Mechanism  string `json:"mechanism"` // SCRAM-SHA-256 or SCRAM-SHA-512
	Iterations int32  `json:"iterations"`
}

func scramMechanism(name string) (kadm.ScramMechanism, error) {
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		if strings.EqualFold(name, m.String()) {
			return m, nil
		}
	}
	return 0, fmt.Errorf("%q is not a SCRAM mechanism; expected SCRAM-SHA-256 or SCRAM-SHA-512", name)
}

// Credentials lists all SCRAM credentials by user.
func (c *Client) Credentials(ctx context.Context) ([]Credential, error) {
	return call(ctx, c, func(ctx context.Context) ([]Credential, error) {
		// kadm asks for all users with a null list, to which Kafka never responds if it denies the request.
		req := &kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{}}
		resp, err := req.RequestWith(ctx, c.respondingBroker(ctx))
		if err != nil {
			return nil, err
		}
		all, err := []Credential{}, refusal(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
		for _, u := range resp.Results {
			err = cmp.Or(err, about("user", u.User, refusal(protocol.Error(u.ErrorCode), u.ErrorMessage)))
			for _, info := range u.CredentialInfos {
				all = append(all, Credential{u.User, kadm.ScramMechanism(info.Mechanism).String(), info.Iterations})
			}
		}
		slices.SortFunc(all, func(a, b Credential) int {
			return cmp.Or(strings.Compare(a.User, b.User), strings.Compare(a.Mechanism, b.Mechanism))
		})
		return all, err
	})
}

// SetPassword creates or replaces a credential. Only the salted password is sent.
func (c *Client) SetPassword(ctx context.Context, credential Credential, password string) error {
	mechanism, err := scramMechanism(credential.Mechanism)
	if err != nil {
		return err
	}
	if password == "" {
		return errors.New("the password is empty")
	}
	upsert := kadm.UpsertSCRAM{User: credential.User, Mechanism: mechanism, Iterations: credential.Iterations, Password: password}
	return c.alterCredential(ctx, credential.User, nil, []kadm.UpsertSCRAM{upsert})
}

// DeleteCredential deletes a credential. Connections that used it stay open until they
// authenticate again.
func (c *Client) DeleteCredential(ctx context.Context, credential Credential) error {
	mechanism, err := scramMechanism(credential.Mechanism)
	if err != nil {
		return err
	}
	return c.alterCredential(ctx, credential.User, []kadm.DeleteSCRAM{{User: credential.User, Mechanism: mechanism}}, nil)
}

func (c *Client) alterCredential(ctx context.Context, user string, deletions []kadm.DeleteSCRAM, upserts []kadm.UpsertSCRAM) error {
	return c.run(ctx, func(ctx context.Context) error {
		results, err := c.adm.AlterUserSCRAMs(ctx, deletions, upserts)
		return about("user", user, cmp.Or(err, convert(results[user].Err, results[user].ErrMessage)))
	})
}
