package server

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/stretchr/testify/require"
	"golang.org/x/oauth2"
)

const clientSecret = "client-hunter2"

type object = map[string]any

// mockProvider is an identity provider that insists on the client secret and PKCE, and takes each code once.
type mockProvider struct {
	url              string
	public           ed25519.PublicKey
	key              ed25519.PrivateKey
	claims, userInfo object
	down             bool
	codes            sync.Map // of the queries of authorization requests
}

func (p *mockProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	answer := json.NewEncoder(w).Encode
	switch {
	case p.down:
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path == "/keys":
		answer(object{"keys": []object{{"kty": "OKP", "crv": "Ed25519", "x": base64.RawURLEncoding.EncodeToString(p.public)}}})
	case r.URL.Path == "/userinfo":
		answer(p.userInfo)
	case r.URL.Path == "/token":
		stored, _ := p.codes.LoadAndDelete(r.FormValue("code"))
		asked, _ := stored.(url.Values)
		if _, secret, _ := r.BasicAuth(); secret != clientSecret || asked.Get("code_challenge") != oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) {
			w.WriteHeader(http.StatusBadRequest)
			answer(object{"error": "invalid_grant", "error_description": r.Form.Encode()})
			return
		}
		answer(object{"access_token": "opaque", "token_type": "Bearer", "id_token": p.idToken(asked.Get("nonce"))})
	default:
		answer(object{
			"issuer": p.url, "authorization_endpoint": p.url + "/authorize", "token_endpoint": p.url + "/token", "jwks_uri": p.url + "/keys",
			"userinfo_endpoint": p.url + "/userinfo", "id_token_signing_alg_values_supported": []string{"EdDSA"},
		})
	}
}

func (p *mockProvider) idToken(nonce string) string {
	claims := object{"iss": p.url, "aud": "pxrun", "sub": "u1", "nonce": nonce, "exp": time.Now().Add(time.Hour).Unix(), "groups": []string{"ops", "staff"}}
	maps.Copy(claims, p.claims)
	payload, _ := json.Marshal(claims)
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"EdDSA"}`)) + "." + encode(payload)
	return signed + "." + encode(ed25519.Sign(p.key, []byte(signed)))
}

// authorize goes as far as the provider's redirect, and returns its query and the browser's cookie.
func (p *mockProvider) authorize(h *harness, code string) (answer url.Values, cookie string) {
	w := h.expect(303, "GET /signin/oidc?next=/runs")
	asked, err := url.ParseQuery(strings.TrimPrefix(w.Header().Get("Location"), p.url+"/authorize?"))
	require.NoError(h.t, err)
	require.Equal(h.t, h.base+"/signin/oidc/callback", asked.Get("redirect_uri"))
	p.codes.Store(code, asked)
	return url.Values{"state": {asked.Get("state")}, "code": {code}}, cookieOf(w)
}

func callback(answer url.Values) string { return "GET /signin/oidc/callback?" + answer.Encode() }

func withProvider(t *testing.T) (*harness, *mockProvider) {
	p := &mockProvider{}
	p.public, p.key, _ = ed25519.GenerateKey(nil)
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	p.url = server.URL
	config := access.OIDC{Issuer: p.url, ClientID: "pxrun", ClientSecret: clientSecret, GroupsClaim: "groups"}
	for _, text := range []string{"administer=email:Kim@example.org", "operate=group:ops", "look=group:staff"} {
		rule, err := access.ParseRoleRule(text)
		require.NoError(t, err)
		config.Rules = append(config.Rules, rule)
	}
	return newHarness(t, Config{PublicURL: "http://localhost:8460", OIDC: config}), p
}

func TestOIDCGivesRolesByGroupOrVerifiedEmail(t *testing.T) {
	h, p := withProvider(t)
	p.userInfo = object{"sub": "u1", "groups": []string{"staff"}, "preferred_username": "late"}
	for want, claims := range map[string]object{
		"oidc:u1 operate":              {"email": "kim@example.org", "email_verified": false},
		"oidc:kim@example.org operate": {"preferred_username": "kim@example.org"},
		"kim@example.org administer":   {"email": "KIM@example.org", "email_verified": true},
		"\u212aim@example.org operate": {"email": "\u212aim@example.org", "email_verified": true},
		"oidc:u1 look":                 {"groups": "staff"},
		"oidc:late look":               {"groups": object{"ops": true}},
	} {
		p.claims = claims
		answer, cookie := p.authorize(h, "code")
		w := h.expect(303, callback(answer), cookie, "Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: document")
		require.Equal(t, "/runs", w.Header().Get("Location"))
		require.Equal(t, want, h.expect(200, "GET /", cookieOf(w)).Body.String())
	}
	p.claims, p.userInfo = object{"groups": []string{"", "devops"}}, object{"sub": "u1"}
	answer, cookie := p.authorize(h, "code")
	w := h.expect(401, callback(answer), cookie)
	require.Contains(t, w.Body.String(), "no role")
	require.Empty(t, cookieOf(w))
	require.Equal(t, "oidc:u1", h.lastEntry().Person.Name)
}

func TestOIDCGivesTheHighestRoleOfTokenAndUserInfo(t *testing.T) {
	h, p := withProvider(t)
	for want, c := range map[string]struct{ token, info object }{
		"oidc:a operate":    {object{"preferred_username": "a", "groups": "staff"}, object{"sub": "u1", "groups": "ops"}},
		"oidc:b administer": {object{"preferred_username": "b"}, object{"sub": "u1", "email": "kim@example.org", "email_verified": true}},
		"oidc:c look":       {object{"preferred_username": "c", "groups": "staff"}, object{"sub": "somebody else", "groups": "ops"}},
		"oidc:d operate":    {object{"preferred_username": "d", "groups": []string{"/ops"}}, object{"sub": "u1"}},
		"oidc:e look":       {object{"preferred_username": "e", "groups": []string{"/staff", "/guests/ops"}}, object{"sub": "u1"}},
	} {
		p.claims, p.userInfo = c.token, c.info
		answer, cookie := p.authorize(h, "code")
		require.Equal(t, want, h.expect(200, "GET /", cookieOf(h.expect(303, callback(answer), cookie))).Body.String())
	}
}

func TestOIDCRefusesBadIDTokens(t *testing.T) {
	h, p := withProvider(t)
	p.userInfo = object{"sub": "u2", "groups": "ops"}
	refused := func(reason string, claims object) {
		p.claims = claims
		answer, cookie := p.authorize(h, "code")
		require.Empty(t, cookieOf(h.expect(401, callback(answer), cookie)))
		require.Contains(t, <-h.warnings, reason)
	}
	refused("wrong nonce", object{"nonce": nil})
	refused("audience", object{"aud": "other"})
	refused("another client", object{"aud": []string{"pxrun", "other"}, "azp": "other"})
	refused("different provider", object{"iss": p.url + "/other"})
	refused("expired", object{"exp": 1})
	refused("no subject", object{"sub": ""})
	refused("invalid name", object{"preferred_username": "a\nb"})
	refused("UserInfo", object{"groups": nil})
	_, p.key, _ = ed25519.GenerateKey(nil)
	refused("signature", nil)
}

func TestOIDCBindsAnAttemptToItsBrowser(t *testing.T) {
	h, p := withProvider(t)
	mine, cookie := p.authorize(h, "mine")
	theirs, _ := p.authorize(h, "theirs")
	h.expect(401, callback(mine))
	h.expect(401, callback(theirs), cookie)
	h.expect(401, callback(mine), strings.Replace(cookie, "runs", "other", 1))
	require.Empty(t, h.warnings, "the provider is not even asked")
	theirs["state"] = mine["state"]
	h.expect(401, callback(theirs), cookie)
	require.NotContains(t, <-h.warnings+h.auditText(), clientSecret)
	h.expect(303, callback(mine), cookie)
	h.expect(401, callback(mine), cookie)
}

func TestTokensWorkWhileTheProviderIsDown(t *testing.T) {
	h, p := withProvider(t)
	p.down = true
	h.expect(502, "GET /signin/oidc")
	h.expect(200, "GET /", h.as(access.Look))
	p.down = false
	p.authorize(h, "code")
}
