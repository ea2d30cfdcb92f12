package access

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func storeWithToken(t *testing.T) (*Tokens, Token, string) {
	dir := filepath.Join(t.TempDir(), "server")
	audit, err := OpenAudit(dir)
	require.NoError(t, err)
	tokens, err := OpenTokens(dir, audit)
	require.NoError(t, err)
	token, err := NewToken("ada", Operate, time.Hour)
	require.NoError(t, err)
	text, err := tokens.Create(Person{Name: "root"}, token)
	require.NoError(t, err)
	return tokens, token, text
}

func TestTokensAreStoredHashedAndPrivate(t *testing.T) {
	tokens, token, text := storeWithToken(t)
	for _, file := range []string{tokens.path(token.ID), tokens.audit.path} {
		stored, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NotContains(t, string(stored), text[len(text)-20:])
		info, err := os.Stat(file)
		require.NoError(t, err)
		require.EqualValues(t, 0o600, info.Mode())
	}
	require.NoError(t, os.Chmod(tokens.path(token.ID), 0o666))
	_, err := tokens.Verify(text)
	require.ErrorIs(t, err, ErrUnknownToken)
	_, err = tokens.List()
	require.ErrorContains(t, err, "other users can write")
}

func TestOnlyRevocationWorksWithoutTheAuditLog(t *testing.T) {
	tokens, token, _ := storeWithToken(t)
	tokens.audit.path = t.TempDir()
	require.ErrorContains(t, tokens.Revoke(Person{}, token), "is revoked, but")
	_, err := tokens.Create(Person{}, token)
	require.ErrorContains(t, err, "audit log")
	require.NoFileExists(t, tokens.path(token.ID))
}

func TestTheAuditLogSurvivesRotationAndATornLine(t *testing.T) {
	tokens, _, _ := storeWithToken(t)
	audit := tokens.audit
	require.NoError(t, os.Rename(audit.path, audit.path+".1"))
	require.NoError(t, os.WriteFile(audit.path, []byte(`{"time":"20`), 0o600))
	entry, err := audit.Begin(Entry{Act: "apply", Target: strings.Repeat("x\n", 5000)})
	require.NoError(t, err)
	for _, outcome := range []Outcome{Started, Done} {
		entries, err := audit.Recent(10)
		require.NoError(t, err)
		require.Len(t, entries, 1)
		require.Equal(t, outcome, entries[0].Outcome)
		require.Less(t, len(entries[0].Target), 400)
		entry.Outcome = Done
		require.NoError(t, audit.Record(entry))
	}
}

func TestTooManySessionsReplaceOnlyTheirOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Sessions
		ada := Vouch(Person{Name: "ada"})
		other, first := s.Start(Vouch(Person{Name: "bob"}), time.Minute), s.Start(ada, time.Minute)
		for range maxSessions {
			require.True(t, s.Find(first).Valid())
			s.Start(ada, time.Hour)
		}
		require.False(t, s.Find(first).Valid())
		require.True(t, s.Find(other).Valid())
	})
}

func TestInvalidNamesAndRulesAreRefused(t *testing.T) {
	for _, name := range []string{"", " ada", "--force", "a\x1b[2J", "a\u202eb", "\xff", strings.Repeat("a", 256)} {
		_, err := NewToken(name, Look, time.Hour)
		require.ErrorContains(t, err, "invalid name")
	}
	for _, rule := range []string{"", "look=ops", "look=group:", "public=group:ops", "look=email:@example.org", "look=email:*@example.org"} {
		_, err := ParseRoleRule(rule)
		require.Error(t, err, rule)
	}
}
