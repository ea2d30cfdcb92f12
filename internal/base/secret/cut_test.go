package secret_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

func TestNoPartOfASecretIsLeftAtAGap(t *testing.T) {
	const password = "HUNTER TWO"
	r, filler := secret.NewRedactor(secret.New(password)), strings.Repeat(".", 100)
	text := filler + password + "." + password + filler
	for at := range len(text) {
		joined, dropped := r.Join([]byte(text[:at]), []byte(text[at:]))
		require.EqualValues(t, len(text), int64(len(joined))+dropped)
		require.Empty(t, strings.Trim(strings.ReplaceAll(r.Redact(string(joined)), secret.Masked, ""), "."), at)
	}
	joined, dropped := (*secret.Redactor)(nil).Join([]byte("a"), []byte("b"))
	require.Equal(t, "ab", string(joined))
	require.Zero(t, dropped)
}

func TestASecretIsMaskedAfterItsSpacingChanged(t *testing.T) {
	r := secret.NewRedactor(secret.New("one  two\tthree"))
	require.Equal(t, secret.Masked, r.Redact("one two three"))
	require.Equal(t, secret.Masked, r.Redact("one  two    three"))
	require.Equal(t, secret.Masked+"…", r.Redact(humanize.Shorten("one two three", 9)))
}
