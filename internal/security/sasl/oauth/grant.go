package oauth

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/security/sasl/renew"
)

// grant requests tokens from a token endpoint: with the client credentials grant of RFC 6749,
// or with an assertion as in RFC 7523.
type grant struct {
	provider *endpoint
	form     url.Values
	// The client authenticates with a secret, or with an assertion in the named form field.
	clientID, clientSecret string
	assertion              func() (string, error)
	assertionField         string

	backoff, maxBackoff time.Duration
	schedule            schedule
}

func newGrant(c Config, provider *endpoint, jwtBearer bool) (*grant, error) {
	const idKey, secretKey = "sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.credentials.client.secret"
	g := &grant{
		provider:   provider,
		form:       url.Values{"grant_type": {"client_credentials"}},
		backoff:    max(c.Keys.Duration("sasl.login.retry.backoff.ms", time.Millisecond), time.Millisecond),
		maxBackoff: c.Keys.Duration("sasl.login.retry.backoff.max.ms", time.Millisecond),
		schedule: schedule{
			factor:    c.Keys.Fraction("sasl.login.refresh.window.factor"),
			jitter:    c.Keys.Fraction("sasl.login.refresh.window.jitter"),
			minPeriod: c.Keys.Duration("sasl.login.refresh.min.period.seconds", time.Second),
			buffer:    c.Keys.Duration("sasl.login.refresh.buffer.seconds", time.Second),
		},
	}
	if scope := cmp.Or(c.Keys.Text("sasl.oauthbearer.scope"), c.option("scope", "")); scope != "" {
		g.form.Set("scope", scope)
	}
	id := cmp.Or(c.Keys.Text(idKey), c.option("clientId", ""))
	switch {
	case jwtBearer:
		g.form.Set("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer")
		g.assertionField = "assertion"
	case c.Keys.Text(assertionFileKey) != "" || c.Keys.Text(assertionPrefix+"claim.iss") != "":
		g.form.Set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
		if id != "" {
			g.form.Set("client_id", id)
		}
		g.assertionField = "client_assertion"
	default:
		g.clientID, g.clientSecret = id, cmp.Or(c.Keys.Text(secretKey), c.option("clientSecret", ""))
		if g.clientID == "" || g.clientSecret == "" {
			return nil, fmt.Errorf("the token endpoint needs credentials; set %s and %s, or the JAAS options clientId and clientSecret", idKey, secretKey)
		}
		if encode, _ := c.Keys.Raw("sasl.oauthbearer.header.urlencode"); strings.EqualFold(encode, "true") {
			g.clientID, g.clientSecret = url.QueryEscape(g.clientID), url.QueryEscape(g.clientSecret)
		}
		return g, nil
	}
	var err error
	g.assertion, err = newAssertion(c)
	return g, err
}

// fetch requests a token. It retries temporary failures for sasl.login.retry.backoff.max.ms.
func (g *grant) fetch() (renew.Credential[string], error) {
	deadline := time.Now().Add(g.maxBackoff)
	for backoff := wait.NewBackoff(g.backoff, math.MaxInt64); ; { // the deadline limits the pauses
		token, temporary, err := g.request()
		if err == nil {
			return token, nil
		}
		pause := backoff.Next()
		if !temporary || time.Until(deadline) < pause {
			return token, fmt.Errorf("request an OAuth token from %s: %w", g.provider, err)
		}
		time.Sleep(pause)
	}
}

func (g *grant) request() (token renew.Credential[string], temporary bool, err error) {
	form := maps.Clone(g.form)
	if g.assertion != nil {
		assertion, err := g.assertion()
		if err != nil {
			return token, false, err
		}
		form.Set(g.assertionField, assertion)
	}
	request, err := http.NewRequest(http.MethodPost, g.provider.url.String(), strings.NewReader(form.Encode()))
	if err != nil {
		return token, false, err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if g.assertion == nil {
		request.SetBasicAuth(g.clientID, g.clientSecret)
	}
	status, body, err := g.provider.do(request, "application/json")
	if err != nil {
		return token, true, err
	}
	if status != http.StatusOK && status != http.StatusCreated {
		// The description is left out, because providers echo credentials in it.
		var refusal struct{ Error string }
		err = fmt.Errorf("HTTP status %d", status)
		if json.Unmarshal(body, &refusal) == nil && refusal.Error != "" {
			err = fmt.Errorf("%w, error %.64q", err, refusal.Error)
		}
		return token, status >= 500 || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests, err
	}
	token, err = g.parseResponse(body, time.Now())
	return token, false, err
}

func (g *grant) parseResponse(body []byte, now time.Time) (token renew.Credential[string], err error) {
	var response claims
	if json.Unmarshal(body, &response) != nil {
		return token, errors.New("the response is not a JSON object")
	}
	token.Value = cmp.Or(response.text("access_token"), response.text("id_token"))
	if !tokenPattern.MatchString(token.Value) {
		return token, errors.New("the response has no valid access_token")
	}
	_, payload, _, err := decodeUnverified(token.Value)
	if err != nil {
		return token, err
	}
	if token.Expires, err = payload.time("exp"); err != nil || token.Expires.IsZero() {
		return token, errors.New("the token has no valid claim exp")
	}
	token.RenewAt = g.schedule.renewAt(now, token.Expires, rand.Float64())
	return token, nil
}

// schedule holds the keys sasl.login.refresh.*.
type schedule struct {
	factor, jitter    float64
	minPeriod, buffer time.Duration
}

// renewAt returns when to replace a token. As in Kafka, the minimum period and the buffer
// apply only if both fit into its life.
func (s schedule) renewAt(now, expires time.Time, random float64) time.Time {
	life := expires.Sub(now)
	wait := time.Duration(float64(life) * min(s.factor+s.jitter*random, 0.99))
	if s.minPeriod+s.buffer <= life {
		wait = min(max(wait, s.minPeriod), life-s.buffer)
	}
	return now.Add(wait)
}
