package secret_test

import (
	"encoding/base64"
	"encoding/hex"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
	"pgregory.net/rapid"
)

func TestWhatCommonToolsPrintIsMasked(t *testing.T) {
	const s = `Kq7Zx it's "p@ss" & <wörd>/+$x\y Vb3Nm8Lk2Jh5Gf9Ds1Aa4Qw6Er0Ty(7)*Ui,Op;Zz`
	r := secret.NewRedactor(secret.New(s))
	for _, command := range []string{
		"base64", "base32", "basenc --base64url", "basenc --base16", "openssl base64", "od -An -tx1", "xxd -p",
		"jq -R .", "jq -Ra .", "jq -Rr @uri", "jq -Rr @html", "jq -Rr @sh", "jq -Rr '[.]|@csv'",
		`bash -c 'printf %q "$(cat)"'`, `bash -c 'x=$(cat); declare -p x' | cut -d= -f2-`, `perl -CS -ne 'print quotemeta'`,
	} {
		t.Run(command, func(t *testing.T) {
			if _, err := exec.LookPath(strings.Fields(command)[0]); err != nil {
				t.Skip(err)
			}
			tool := exec.CommandContext(t.Context(), "sh", "-c", "export LC_ALL=C.UTF-8; "+command)
			tool.Stdin = strings.NewReader(s)
			out, err := tool.Output()
			require.NoError(t, err)
			require.NotEmpty(t, out)
			for line := range strings.Lines(string(out)) {
				left := strings.Trim(strings.ReplaceAll(r.Redact(line), secret.Masked, ""), "= \n")
				require.Less(t, len(left), 4, "%s", r.Redact(line))
			}
		})
	}
}

func TestAWrappedEncodingShowsAtMostFiveBytesAtEachEnd(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := rapid.SliceOfNDistinct(rapid.ByteRange('!', '~'), 12, 60, rapid.ID).Draw(t, "secret")
		before := rapid.IntRange(0, 60).Draw(t, "before")
		width := rapid.SampledFrom([]int{60, 64, 76}).Draw(t, "width")
		r := secret.NewRedactor(secret.New(string(s)))
		data := append(make([]byte, before), s...)
		for _, e := range []struct {
			text, zero string
			most       int
		}{{base64.RawStdEncoding.EncodeToString(data), "A", 8}, {hex.EncodeToString(data), "0", 10}} {
			for line := range slices.Chunk([]byte(e.text), width) {
				left := strings.NewReplacer(secret.Masked, "", e.zero, "").Replace(r.Redact(string(line)))
				require.LessOrEqual(t, len(left), e.most, "%s", line)
			}
		}
	})
}

func TestASecretThatWasCutIsMasked(t *testing.T) {
	r := secret.NewRedactor(secret.New("correct horse battery"), secret.New("https://hooks.example.com/services/T04b7Xk29QmZp81LwR5yHc3N"))
	for text, want := range map[string]string{
		"said correct horse ba…":                "said (secret)…",
		"said correct horse ...":                "said (secret)...",
		"9QmZp81LwR5yHc3N is the rest":          "(secret) is the rest",
		"that is correct":                       "that is correct",
		"see https://hooks.example.com/service": "see https://hooks.example.com/service",
	} {
		require.Equal(t, want, r.Redact(text))
	}
}

func TestDerivedValuesLeaveOrdinaryTextAlone(t *testing.T) {
	var r secret.Redactor
	for _, text := range []string{"true", "22", "root", "running", "pve-node-1", "backup", "hunter22-of-db"} {
		r.AddMarked(cty.StringVal(text).Mark(secret.Mark))
	}
	r.AddComposed(cty.StringVal("[database]\npassword = hunter22-of-db\n").Mark(secret.Mark))
	r.Public("pve-node-1")
	const ordinary = "root@pve-node-1:22 is running: true, 3 backups [database] password = "
	require.Equal(t, ordinary+"x(secret), (secret)", r.Redact(ordinary+"xhunter22-of-db, backup"))
}

func TestStoredCommandsLoseOnlyDeclaredSecrets(t *testing.T) {
	r := secret.NewRedactor(secret.New("22"), secret.New("true"), secret.New("hunter2!"))
	r.AddMarked(cty.StringVal("node-maintenance").Mark(secret.Mark))
	const command = "ha-manager crm-command node-maintenance disable 22 || true "
	require.Equal(t, command+secret.Masked, r.RedactCommand(command+"hunter2!"))
}
