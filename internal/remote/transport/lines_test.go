package transport_test

import (
	"bytes"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestNoCutOfAStreamSplitsASecret(t *testing.T) {
	const phrase = "CORRECT HORSE, BATTERY"
	secrets := secret.NewRedactor(secret.New(phrase))
	for _, form := range []string{phrase, base64.StdEncoding.EncodeToString([]byte(phrase))[:28]} {
		for before := transport.MaxLine - len(form) - 80; before <= transport.MaxLine; before += 7 {
			line := strings.Repeat(".", before) + form + strings.Repeat(".", 300)
			for _, first := range []int{transport.MaxLine, len(line)} { // the rest of the secret may not have arrived yet
				var pieces []string
				emit := func(piece string) { pieces = append(pieces, piece) }
				rest := transport.EmitPieces([]byte(line[:first]), secrets, emit)
				emit(string(transport.EmitPieces(append(rest, line[first:]...), secrets, emit)))
				require.Len(t, pieces, 2)
				require.Equal(t, line, pieces[0]+pieces[1])
				require.Equal(t, secret.Masked, strings.Trim(secrets.Redact(pieces[0])+secrets.Redact(pieces[1]), "."))
			}
		}
	}
}

func TestALineOfOverlappingSecretsIsNotHeldWithoutEnd(t *testing.T) {
	rest := transport.EmitPieces(bytes.Repeat([]byte("ab"), 4*transport.MaxLine), secret.NewRedactor(secret.New("ababab")), func(string) {})
	require.Less(t, len(rest), 8*transport.MaxLine)
}
