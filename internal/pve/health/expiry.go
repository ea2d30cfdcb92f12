package health

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

const (
	// renewalWarning is for what a person has to renew.
	renewalWarning = 30 * day
	// A subscription becomes invalid this long after its last check, grace included (proxmox-subscription, subscription_info.rs).
	onlineKeyAge, offlineKeyAge = 20 * day, 370 * day

	proxyCert = "/etc/pve/local/pveproxy-ssl.pem"
	rootCert  = "/etc/pve/pve-root-ca.pem"
	// onlyCertificates leaves a private key on the node, should the file hold one.
	onlyCertificates = `sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' `
)

var (
	proxyCertRead = read("u_proxy_cert", onlyCertificates+proxyCert)
	rootCertRead  = read("u_root_cert", onlyCertificates+rootCert)
	// The file has the key, a checksum, and JSON in base64. The key and the server ID are apt's login, and stay on the node.
	subscriptionRead = read("u_subscription", `sh -c '[ -s /etc/subscription ] || exit 0; echo present; tail -n +3 /etc/subscription | base64 -d | grep -oE "$1"' sh `+
		`'"(status|nextduedate|checktime)": *[^,}]*|"signature": *"'`)
)

// Expiry is the end of a certificate or a subscription.
type Expiry struct {
	Kind string `json:"kind"`           // "certificate" or "subscription"
	Node string `json:"node,omitempty"` // "" for the cluster's CA
	Name string `json:"name,omitempty"` // of a certificate's file
	// Ends is zero if it is unknown.
	Ends time.Time `json:"ends,omitzero"`
	// Status is that of a subscription: "active", "expired", "invalid", …
	Status string `json:"status,omitempty"`
	// Due is set if it ends soon, or is no longer valid.
	Due bool `json:"due"`
}

func (n Node) certificateEnd() (time.Time, error) {
	text, err := n.text("h_cert")
	if err != nil {
		return time.Time{}, err
	}
	_, date, _ := strings.Cut(strings.TrimSpace(text), "=")
	return time.Parse("Jan _2 15:04:05 2006 MST", date)
}

// pemEnd is the end of the first certificate in an answer.
func (n Node) pemEnd(name string) (time.Time, error) {
	text, err := n.text(name)
	if err != nil {
		return time.Time{}, err
	}
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return time.Time{}, errors.New("the file contains no certificate")
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return time.Time{}, err
	}
	return cert.NotAfter, nil
}

// addCertificate records a certificate that was read on n, and reports whether it is due.
func (u *Maintenance) addCertificate(n Node, e Expiry, err error, warning time.Duration) bool {
	if err != nil {
		u.unreadable(n, "certificate", e.Name, err, "pvenode cert info")
	}
	e.Kind, e.Due = "certificate", err == nil && e.Ends.Sub(n.Time) < warning
	u.Expiries = append(u.Expiries, e)
	return e.Due
}

func (u *Maintenance) certificates(n Node) {
	end, err := n.certificateEnd()
	u.addCertificate(n, Expiry{Node: n.Host, Name: "pve-ssl.pem", Ends: end}, err, certWarning) // its end is a finding of health
	end, err = n.pemEnd(proxyCertRead.Name)
	if !errors.Is(err, errAbsent) && u.addCertificate(n, Expiry{Node: n.Host, Name: "pveproxy-ssl.pem", Ends: end}, err, certWarning) {
		u.warnOf(certificateProblem(n.Host, "web", end, n.Time), "the certificate of the web interface "+expires(end, n.Time),
			"pvenode cert info", "pvenode acme cert renew, or pvenode cert set")
	}
}

func (u *Maintenance) rootCertificate(n Node) {
	end, err := n.pemEnd(rootCertRead.Name)
	if u.addCertificate(n, Expiry{Name: "pve-root-ca.pem", Ends: end}, err, renewalWarning) {
		u.warnOf(certificateProblem("", "ca", end, n.Time), "the cluster's CA "+expires(end, n.Time),
			"pvenode cert info", "replace the CA, then run pvecm updatecerts --force 1 on each node")
	}
}

func certificateProblem(node, which string, end, now time.Time) checks.Problem {
	p := checks.Problem{Check: "certificate", Node: node, Subject: which}
	if end.Before(now) {
		p.Level = pve.Worse
	}
	return p
}

func expires(end, now time.Time) string {
	if end.Before(now) {
		return "expired on " + end.Format(time.DateOnly)
	}
	return "expires on " + end.Format(time.DateOnly)
}

func (u *Maintenance) subscription(n Node) {
	const look, renew = "pvesubscription get", "renew the subscription, then run pvesubscription update --force"
	text, err := n.text(subscriptionRead.Name, 1)
	fields := map[string]string{}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(line, ":")
		fields[strings.Trim(key, `"`)] = strings.Trim(value, "\" \n")
	}
	e := Expiry{Kind: "subscription", Node: n.Host, Status: strings.ToLower(fields["status"]), Due: true}
	if err == nil && text == "" || e.Status == "notfound" {
		return
	}
	e.Ends, _ = time.Parse(time.DateOnly, fields["nextduedate"]) // it is optional
	checked, _ := strconv.ParseInt(fields["checktime"], 10, 64)  // without one, the check is overdue
	maxAge := onlineKeyAge
	if _, signed := fields["signature"]; signed {
		maxAge = offlineKeyAge
	}
	invalid := checks.Problem{Check: e.Kind, Node: n.Host, Level: pve.Worse}
	switch {
	case e.Status == "":
		e.Due = false
		u.unreadable(n, e.Kind, "/etc/subscription", cmp.Or(err, errors.New("the file contains no status")), look)
	case e.Status != "active":
		u.warnOf(invalid, "the subscription is "+e.Status, look, renew)
	case n.Time.Sub(time.Unix(checked, 0)) > maxAge:
		e.Status = "invalid"
		u.warnOf(invalid, fmt.Sprintf("the subscription is invalid: it has not been checked for over %d days", maxAge/day),
			look, "pvesubscription update --force")
	case !e.Ends.IsZero() && e.Ends.Sub(n.Time) < renewalWarning:
		u.warn(n.Host, e.Kind, "the subscription "+expires(e.Ends, n.Time), look, renew)
	default:
		e.Due = false
	}
	u.Expiries = append(u.Expiries, e)
}
