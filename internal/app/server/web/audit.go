package web

import "net/http"

const auditEntries = 300

func (p *Pages) auditLog(*http.Request) (view, error) {
	entries, err := p.audit.Recent(auditEntries)
	return view{template: "audit", Tab: "audit", Title: "Audit log", Data: entries, static: true}, err
}
