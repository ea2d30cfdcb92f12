package access

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/safefile"
)

// A token is written as prefix, ID, underscore and secret. The prefix lets secret scanners recognize it.
const (
	tokenPrefix  = "pxrt_"
	tokenIDBytes = 6
)

// Why a token is refused. Only who has the whole token learns that it has expired.
var (
	ErrUnknownToken = errors.New("the token is wrong or has been revoked")
	ErrExpiredToken = errors.New("the token has expired")
)

// Token describes a token, without its secret.
type Token struct {
	ID      string    `json:"id"`
	Person  string    `json:"person"`
	Role    Role      `json:"role"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
}

// Expired reports whether the token's time is over.
func (t Token) Expired() bool { return !time.Now().Before(t.Expires) }

type storedToken struct {
	Token
	// SHA256 needs no salt or stretching: the secret has 130 random bits.
	SHA256 string `json:"sha256"`
}

// Tokens keeps a file for each token. Nothing is cached, so what another process creates or revokes counts at once.
type Tokens struct {
	dir   string
	audit *Audit
}

// OpenTokens opens the tokens below dir. Their creation and revocation go to the audit log.
func OpenTokens(dir string, audit *Audit) (*Tokens, error) {
	dir = filepath.Join(dir, "tokens")
	if err := makeOwnDir(dir); err != nil {
		return nil, fmt.Errorf("tokens: %w", err)
	}
	return &Tokens{dir, audit}, nil
}

// NewToken checks and describes a token that is yet to be created.
func NewToken(person string, role Role, lifetime time.Duration) (Token, error) {
	if _, err := ParseRole(role.String()); err != nil {
		return Token{}, err
	}
	if lifetime < time.Second {
		return Token{}, errors.New("a token must be valid for at least a second")
	}
	var id [tokenIDBytes]byte
	rand.Read(id[:])
	now := time.Now().UTC().Truncate(time.Second)
	return Token{hex.EncodeToString(id[:]), person, role, now, now.Add(lifetime)}, checkName(person)
}

// Create stores a token and returns its text, which cannot be recovered later.
func (s *Tokens) Create(by Person, t Token) (string, error) {
	text := tokenPrefix + t.ID + "_" + rand.Text()
	data, err := json.Marshal(storedToken{t, digest(text)})
	if err != nil {
		return "", err
	}
	if err := s.audited(by, "token.create", t, func() error { return safefile.WriteFile(s.path(t.ID), data, 0o600) }); err != nil {
		return "", err
	}
	return text, nil
}

// Revoke deletes a token. Unlike every other act it goes ahead without the audit log: a full disk must not keep a
// stolen token valid.
func (s *Tokens) Revoke(by Person, t Token) error {
	remove := func() error { return errors.Join(os.RemoveAll(s.path(t.ID)), safefile.SyncDir(s.dir)) }
	err := s.audited(by, "token.revoke", t, remove)
	if err != nil && remove() == nil {
		return fmt.Errorf("token %s is revoked, but the audit log could not be written: %w", t.ID, err)
	}
	return err
}

// List returns the tokens, oldest first. The error names files that cannot be used; the others are still returned.
func (s *Tokens) List() ([]Token, error) {
	files, problems := os.ReadDir(s.dir)
	var all []Token
	for _, file := range files {
		stored, err := s.read(strings.TrimSuffix(file.Name(), ".json"))
		if err == nil {
			all = append(all, stored.Token)
		} else if !errors.Is(err, ErrUnknownToken) {
			problems = errors.Join(problems, err)
		}
	}
	slices.SortStableFunc(all, func(a, b Token) int { return a.Created.Compare(b.Created) })
	return all, problems
}

// Verify returns what the text of a token grants. With ErrExpiredToken, the grant is invalid but names the holder.
func (s *Tokens) Verify(text string) (Grant, error) {
	id, _, _ := strings.Cut(strings.TrimPrefix(text, tokenPrefix), "_")
	stored, err := s.read(id)
	if err != nil || !sameSecret(stored.SHA256, digest(text)) {
		return Grant{}, ErrUnknownToken
	}
	holder := Person{Name: stored.Person, Via: "token " + id}
	if stored.Expired() {
		return Grant{Person: holder}, ErrExpiredToken
	}
	holder.Role = stored.Role
	return Grant{holder, func() bool {
		current, err := s.read(id)
		return err == nil && current.SHA256 == stored.SHA256 && current.Role == stored.Role && !current.Expired()
	}}, nil
}

func (s *Tokens) path(id string) string { return filepath.Join(s.dir, id+".json") }

func (s *Tokens) read(id string) (stored storedToken, err error) {
	if raw, err := hex.DecodeString(id); err != nil || len(raw) != tokenIDBytes {
		return stored, ErrUnknownToken
	}
	data, err := readOwnFile(s.path(id))
	if errors.Is(err, fs.ErrNotExist) {
		return stored, ErrUnknownToken
	} else if err != nil {
		return stored, err
	}
	if err := json.Unmarshal(data, &stored); err != nil {
		return stored, fmt.Errorf("%s: %w", s.path(id), err)
	}
	stored.ID = id
	return stored, nil
}

func (s *Tokens) audited(by Person, act string, t Token, change func() error) error {
	entry, err := s.audit.Begin(Entry{Act: act, Person: by, Target: t.ID, Details: map[string]string{
		"person": t.Person, "role": t.Role.String(), "expires": t.Expires.Format(time.RFC3339),
	}})
	if err != nil {
		return err
	}
	entry.Outcome = Done
	if err = change(); err != nil {
		entry.Outcome, entry.Reason = Failed, err.Error()
	}
	return errors.Join(err, s.audit.Record(entry))
}

func digest(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

func sameSecret(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
