package webhook

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
)

// SignatureHeaders are those of GitHub, Gitea and Forgejo.
var SignatureHeaders = []string{"X-Hub-Signature-256", "X-Gitea-Signature", "X-Forgejo-Signature"}

// TokenHeader is GitLab's. It has the secret itself, and no signature.
const TokenHeader = "X-Gitlab-Token" //nolint:gosec // the name of a header

const minSecretLength = 16

func readSecret(file string) ([]byte, error) {
	secret, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the secret: %w", err)
	}
	if secret = bytes.TrimSpace(secret); len(secret) < minSecretLength {
		return nil, fmt.Errorf("the secret in %s is shorter than %d characters; generate a secret with: openssl rand -hex 32", file, minSecretLength)
	}
	return secret, nil
}

// signed checks the signature. Of a form, GitHub signs the whole body, and Gitea and Forgejo only the JSON in it.
func signed(secret []byte, header http.Header, body []byte) bool {
	if hmac.Equal([]byte(header.Get(TokenHeader)), secret) {
		return true
	}
	return slices.ContainsFunc([][]byte{body, payloadOf(body)}, func(text []byte) bool {
		mac := hmac.New(sha256.New, secret)
		mac.Write(text)
		return slices.ContainsFunc(SignatureHeaders, func(name string) bool {
			given, err := hex.DecodeString(strings.TrimPrefix(header.Get(name), "sha256="))
			return err == nil && hmac.Equal(given, mac.Sum(nil))
		})
	})
}

// payloadOf unwraps a form. It goes by the body, since no header is signed.
func payloadOf(body []byte) []byte {
	if escaped, isForm := bytes.CutPrefix(body, []byte("payload=")); isForm {
		if payload, err := url.QueryUnescape(string(escaped)); err == nil {
			return []byte(payload)
		}
	}
	return body
}

// Push is all that is read of a payload. Other events, such as a ping, lack one of its fields or both.
type Push struct {
	Ref    string `json:"ref,omitempty" doc:"The branch, such as refs/heads/main."`
	Commit string `json:"after,omitempty" doc:"The full ID of the branch's new head."`
}

// ParsePush reads a body that is JSON, or a form with JSON in the field payload.
func ParsePush(body []byte) (Push, error) {
	var p Push
	if json.Unmarshal(payloadOf(body), &p) != nil {
		return Push{}, errors.New(`the payload must be a JSON object with the strings "ref" and "after"`)
	}
	if n := len(p.Commit); n != 0 && n != 40 && n != 64 || strings.Trim(p.Commit, "0123456789abcdef") != "" {
		return Push{}, errors.New(`"after" must be a full commit ID in lower case`)
	}
	return p, nil
}

// moves reports whether the push gives the branch a new head. A deletion has a commit of zeros.
func (p Push) moves(branch string) bool { return p.Ref == branch && strings.Trim(p.Commit, "0") != "" }
