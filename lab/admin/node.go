package admin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// readOptional reads a file that is empty if it is missing.
func readOptional(r pvetool.Request, name string) (string, error) {
	text, err := r.Proc.View().ReadText(name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return text, err
}

// listTasks lists a node's tasks, the newest first (pve-manager 9.2.11, API2/Tasks.pm).
func listTasks(_ context.Context, r pvetool.Request) (any, error) {
	want := r.Options.Values
	files := map[string][]string{"archive": {"index"}, "active": {"active"}, "all": {"active", "index"}}[cmp.Or(want["source"], "archive")]
	if files == nil {
		return nil, pvetool.Invalid("source", "value '"+want["source"]+"' does not have a value in the enumeration 'archive, active, all'")
	}
	out := []pvetool.Object{}
	for _, file := range files {
		text, err := readOptional(r, "/var/log/pve/tasks/"+file)
		if err != nil {
			return nil, err
		}
		for _, line := range slices.Backward(strings.Split(text, "\n")) {
			words := strings.SplitN(line, " ", 3)
			if file == "active" && len(words) == 3 { // it has ended, and is in the index
				continue
			}
			f := strings.Split(words[0], ":")
			if len(f) < 8 || f[5] != cmp.Or(want["typefilter"], f[5]) || f[6] != cmp.Or(want["vmid"], f[6]) || hex(f[4]) < int64(r.Options.Int("since")) {
				continue
			}
			task := pvetool.Object{
				"upid": words[0], "node": f[1], "pid": hex(f[2]), "pstart": hex(f[3]), "starttime": hex(f[4]), "type": f[5], "id": f[6], "user": f[7], "status": "RUNNING",
			}
			if len(words) == 3 {
				task["endtime"], task["status"] = hex(words[1]), words[2]
			}
			if !r.Options.Is("errors") || task["status"] != "OK" {
				out = append(out, task)
			}
		}
	}
	const defaultLimit = 50
	return out[:min(len(out), cmp.Or(r.Options.Int("limit"), defaultLimit))], nil
}

func hex(text string) int64 {
	n, _ := strconv.ParseInt(text, 16, 64) // 0 for a damaged line
	return n
}

func listCertificates(_ context.Context, r pvetool.Request) (any, error) {
	out := []pvetool.Object{}
	for _, file := range []string{"pve-root-ca.pem", "local/pve-ssl.pem", "local/pveproxy-ssl.pem"} {
		text, err := readOptional(r, "/etc/pve/"+file)
		if err != nil {
			return nil, err
		}
		block, _ := pem.Decode([]byte(text))
		if block == nil {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		names := append([]string{}, cert.DNSNames...)
		for _, ip := range cert.IPAddresses {
			names = append(names, ip.String())
		}
		out = append(out, pvetool.Object{
			"filename": path.Base(file), "fingerprint": strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(cert.Raw)), " ", ":"), "pem": text,
			"subject": slashed(cert.Subject), "issuer": slashed(cert.Issuer), "notbefore": cert.NotBefore.Unix(), "notafter": cert.NotAfter.Unix(), "san": names,
		})
	}
	return out, nil
}

// slashed writes a name in OpenSSL's one-line form.
func slashed(name pkix.Name) string {
	var b strings.Builder
	for _, part := range name.Names {
		b.WriteString("/" + pkix.RDNSequence{{part}}.String())
	}
	return b.String()
}
