package access

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// AttemptLifetime is how long a person may take to sign in at the provider.
const AttemptLifetime = 10 * time.Minute

const providerTimeout = 10 * time.Second

// Refusals of Provider.Finish that may be shown to the person. Its other errors are for the server's log.
var (
	ErrStaleAttempt = errors.New("this sign-in has expired or was started in another browser")
	ErrNoRole       = errors.New("your account has no role on this server")
)

// OIDC configures sign-in by OpenID Connect.
type OIDC struct {
	Issuer, ClientID string
	// ClientSecret is empty for a public client.
	ClientSecret string
	// Scopes are requested besides openid, profile and email.
	Scopes      []string
	GroupsClaim string
	Rules       []RoleRule
}

// Provider signs people in by the authorization code flow. It is discovered on first use: the provider may be a guest
// of the very cluster that is in trouble, and tokens must work without it.
//
// An attempt is kept only in the browser, so strangers use no memory. Its state, nonce and PKCE verifier are keyed
// hashes of it, so a changed attempt matches none of them.
type Provider struct {
	config      OIDC
	redirectURL string
	client      *http.Client
	key         string
	discovered  atomic.Pointer[oidc.Provider]
}

// NewProvider returns a provider that sends people back to redirectURL.
func NewProvider(config OIDC, redirectURL string) *Provider {
	return &Provider{config: config, redirectURL: redirectURL, key: rand.Text(), client: &http.Client{
		Timeout:       providerTimeout,
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// Check reports whether the provider can be discovered.
func (p *Provider) Check(ctx context.Context) error {
	_, err := p.discover(ctx)
	return err
}

// Begin returns where to send the browser, and the attempt that it must keep in a cookie for Finish.
func (p *Provider) Begin(ctx context.Context, next string) (target, attempt string, err error) {
	provider, err := p.discover(ctx)
	if err != nil {
		return "", "", err
	}
	attempt = url.Values{"id": {rand.Text()}, "next": {next}, "began": {time.Now().Format(time.RFC3339)}}.Encode()
	target = p.oauth(provider).AuthCodeURL(p.derive("state", attempt),
		oidc.Nonce(p.derive("nonce", attempt)), oauth2.S256ChallengeOption(p.derive("verifier", attempt)))
	return target, attempt, nil
}

// Finish checks the provider's answer, and returns the grant and the next that Begin was given.
// With ErrNoRole, the grant is invalid but names the person.
func (p *Provider) Finish(ctx context.Context, attempt string, answer url.Values) (g Grant, next string, err error) {
	values, err := url.ParseQuery(attempt)
	if err != nil || !sameSecret(answer.Get("state"), p.derive("state", attempt)) {
		return Grant{}, "", ErrStaleAttempt
	}
	if began, err := time.Parse(time.RFC3339, values.Get("began")); err != nil || time.Since(began) > AttemptLifetime {
		return Grant{}, "", ErrStaleAttempt
	}
	if answer.Has("error") {
		return Grant{}, "", fmt.Errorf("the identity provider returned %.40q", answer.Get("error"))
	}
	person, err := p.identify(oidc.ClientContext(ctx, p.client), attempt, answer.Get("code"))
	if err = cmp.Or(err, checkName(person.Name)); err != nil {
		return Grant{}, "", err
	}
	if !person.May(Look) {
		return Grant{Person: person}, "", ErrNoRole
	}
	return Vouch(person), values.Get("next"), nil
}

func (p *Provider) identify(ctx context.Context, attempt, code string) (Person, error) {
	provider, err := p.discover(ctx)
	if err != nil {
		return Person{}, err
	}
	token, err := p.oauth(provider).Exchange(ctx, code, oauth2.VerifierOption(p.derive("verifier", attempt)))
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // its text may repeat the code or the client secret
		return Person{}, fmt.Errorf("cannot exchange the authorization code: status %d, error %.40q", refusal.Response.StatusCode, refusal.ErrorCode)
	} else if err != nil {
		return Person{}, fmt.Errorf("exchange the code: %w", err)
	}
	account, err := p.verify(ctx, provider, token, p.derive("nonce", attempt))
	if err != nil {
		return Person{}, fmt.Errorf("ID token: %w", err)
	}
	person := account.person(p.config.Rules, p.config.GroupsClaim)
	higher := func(rule RoleRule) bool { return rule.role > person.Role }
	if !slices.ContainsFunc(p.config.Rules, higher) || provider.UserInfoEndpoint() == "" {
		return person, nil
	}
	// Providers may leave groups and addresses out of the ID token.
	var details claims
	info, err := provider.UserInfo(ctx, oauth2.StaticTokenSource(token))
	if err != nil || info.Subject != account.text("sub") || info.Claims(&details) != nil {
		if person.May(Look) {
			return person, nil
		}
		return Person{}, errors.New("the ID token grants no role, and the UserInfo endpoint returns no information about this account")
	}
	more := details.person(p.config.Rules, p.config.GroupsClaim)
	if !person.May(Look) {
		return more, nil
	}
	person.Role = max(person.Role, more.Role)
	return person, nil
}

func (p *Provider) verify(ctx context.Context, provider *oidc.Provider, token *oauth2.Token, nonce string) (claims, error) {
	raw, _ := token.Extra("id_token").(string)
	id, err := provider.Verifier(&oidc.Config{ClientID: p.config.ClientID}).Verify(ctx, raw)
	if err != nil {
		return nil, err
	}
	var account claims
	switch err := id.Claims(&account); {
	case err != nil:
		return nil, err
	case !sameSecret(id.Nonce, nonce):
		return nil, errors.New("wrong nonce")
	case id.Subject == "":
		return nil, errors.New("no subject")
	case cmp.Or(account.text("azp"), p.config.ClientID) != p.config.ClientID:
		return nil, errors.New("issued to another client")
	}
	return account, nil
}

func (p *Provider) discover(ctx context.Context) (*oidc.Provider, error) {
	if known := p.discovered.Load(); known != nil {
		return known, nil
	}
	var metadata claims
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, p.client), p.config.Issuer)
	if err == nil {
		err = provider.Claims(&metadata)
	}
	if err != nil {
		return nil, fmt.Errorf("discover %s: %w", p.config.Issuer, err)
	}
	for _, name := range []string{"authorization_endpoint", "token_endpoint", "jwks_uri", "userinfo_endpoint"} {
		if address := metadata.text(name); address != "" && !IsConfidential(address) {
			return nil, fmt.Errorf("discover %s: %s does not use https", p.config.Issuer, name)
		}
	}
	p.discovered.Store(provider)
	return provider, nil
}

func (p *Provider) oauth(provider *oidc.Provider) *oauth2.Config {
	endpoint := provider.Endpoint()
	if p.config.ClientSecret == "" {
		endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	return &oauth2.Config{
		ClientID: p.config.ClientID, ClientSecret: p.config.ClientSecret, Endpoint: endpoint, RedirectURL: p.redirectURL,
		Scopes: append([]string{oidc.ScopeOpenID, "profile", "email"}, p.config.Scopes...),
	}
}

func (p *Provider) derive(purpose, attempt string) string {
	mac := hmac.New(sha256.New, []byte(p.key))
	mac.Write([]byte(purpose + " " + attempt))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}
