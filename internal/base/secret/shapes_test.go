package secret_test

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

// privateKeys are one key in several formats.
func privateKeys(t *testing.T) map[string]string {
	key := ed25519.NewKeyFromSeed([]byte("a seed of exactly thirty-two b.."))
	openSSH, err := ssh.MarshalPrivateKey(key, "ann@laptop")
	require.NoError(t, err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	headers := map[string]string{"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES-128-CBC,00FF"}
	return map[string]string{
		"OpenSSH":   string(pem.EncodeToMemory(openSSH)),
		"PKCS 8":    string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})),
		"encrypted": string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Headers: headers, Bytes: key})),
	}
}

// body are the lines of a key between its frame and headers.
func body(key string) (lines []string) {
	for line := range strings.FieldsFuncSeq(key, func(r rune) bool { return r == '\n' }) {
		if !strings.Contains(line, "-") && len(line) >= 8 {
			lines = append(lines, line)
		}
	}
	return lines
}

func TestAPrivateKeyIsKnownByItsShape(t *testing.T) {
	inBase64 := func(lead string) func(string) string {
		return func(key string) string { return base64.StdEncoding.EncodeToString([]byte(lead + key)) }
	}
	for format, key := range privateKeys(t) {
		for name, encode := range map[string]func(string) string{
			"plain": strings.Clone, "quoted": strconv.Quote, "query": url.QueryEscape, "path": url.PathEscape,
			"CRLF": strings.NewReplacer("\n", "\r\n").Replace, "one line": strings.NewReplacer("\n", " ").Replace,
			"base64": inBase64(""), "base64+1": inBase64("x"), "base64+2": inBase64("xy"),
		} {
			t.Run(format+"/"+name, func(t *testing.T) {
				r, text := secret.NewRedactor(), "before "+encode(key)+" after"
				masked := r.Redact(text)
				require.Regexp(t, `(?s)^before .*\(secret\).* after$`, masked)
				frame := key
				for _, line := range body(key) {
					frame = strings.Replace(frame, line, "", 1)
					require.Equal(t, "saw (secret)", r.Redact("saw "+line), "a line of it is known from then on")
				}
				left := strings.ReplaceAll(masked, secret.Masked, "")
				require.Less(t, len(left), len("before "+encode(frame)+" after")+12, "little more than the frame is left")
			})
		}
	}
}

func TestAKeyIsKnownWhenItComesLineByLine(t *testing.T) {
	for _, key := range privateKeys(t) {
		r := secret.NewRedactor()
		follow, shown := r.Follow(), ""
		for line := range strings.SplitSeq(key+"done", "\n") {
			follow(line)
			shown += r.Redact(line) + "\n"
		}
		for _, line := range body(key) {
			require.NotContains(t, shown, line[:8])
		}
		require.Contains(t, shown, "KEY-----\ndone\n")
	}
}

func TestATokenIsKnownByItsNameAndOtherIDsAreNot(t *testing.T) {
	const id = "0b1c5e52-7d0a-4c39-9a51-3f6e2d8b7c41"
	for _, text := range []string{"PVEAPIToken=ci@pve!deploy=" + id, "ci@pve!deploy " + id, "│ value        │ " + id + " │", "TOKEN='" + id + "'"} {
		require.Equal(t, strings.Replace(text, id, secret.Masked, 1), secret.NewRedactor().Redact(text))
	}
	for _, text := range []string{
		"UUID=" + id + " / ext4", "fsid = " + id, "a-4",
		"grep 'BEGIN OPENSSH PRIVATE KEY-----' found nothing in /etc/ssh",
		"-----BEGIN CERTIFICATE-----\n" + strings.Repeat("MIIB", 16) + "\n-----END CERTIFICATE-----",
	} {
		require.Equal(t, text, secret.NewRedactor().Redact(text))
	}
}

func TestOldSecretsAreWithheldAndOtherOldValuesAreNot(t *testing.T) {
	before := map[string]any{
		"text": "user=app\npassword=old\nkey old\ntoken: 3000\n", "list": []string{"a", "https://u:old@h"}, "pin": "old", "size": 1,
	}
	after := map[string]any{"text": "user=app\nkey n3w-secret\n", "pin": "n3w-secret", "size": 2}
	shown := secret.NewRedactor(secret.New("n3w-secret")).WithholdOld(before, after)
	const looks, replaced = "(secret) old text withheld: it looks like a secret", "(secret) old text withheld: a secret takes its place"
	require.Equal(t, map[string]any{
		"text": "user=app\n" + looks + "\n" + replaced + "\ntoken: 3000\n", "list": []any{"a", looks}, "pin": replaced, "size": 1.0,
	}, secret.Shown(shown))
	require.Equal(t, before, secret.Actual(shown))
}

func TestOldLinesOfCommonConfigurationFilesAreJudged(t *testing.T) {
	for line, withheld := range map[string]bool{
		"DB_PW=old": true, "  auth_pass old": true, "rocommunity old": true, "<password>old</password>": true,
		"machine m login l password old": true, "\tpassword old": true, "smtp_pass: old": true,
		"ben ALL=(ALL:ALL) NOPASSWD: ALL": false, "ben ALL=(ALL) NOPASSWD: /bin/x --token old": true,
		"PasswordAuthentication yes": false, "password required pam_unix.so": false, "bypass=1": false,
	} {
		require.Equal(t, withheld, secret.Shown(secret.NewRedactor().WithholdOld(line, "new")) != line, line)
	}
}
