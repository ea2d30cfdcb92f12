package diag

import (
	"strings"

	"github.com/hashicorp/hcl/v2"
)

// A diagnostic of HCL has no code, so its summary is its kind. This file has every summary on which something depends.

// Summaries that pxrun writes.
const (
	Interrupted     = "Interrupted"
	WrongType       = "Wrong type"
	InvalidValue    = "Invalid value"
	PlainSecret     = "Secret in a plain argument" //nolint:gosec // no credential
	NoSuchHost      = "No such host"
	MissingBlock    = "Missing required block"
	UnknownArgument = unknown + "argument"
	UnknownBlock    = unknown + "block"
)

// Summaries that HCL writes, and that must stay as it has them.
const (
	MissingArgument      = "Missing required argument"
	MissingMapElement    = "Missing map element"
	MissingNewline       = "Missing newline after argument"
	UnknownVariable      = "Unknown variable"
	UnsupportedArgument  = "Unsupported argument"
	UnsupportedAttribute = "Unsupported attribute"
	UnsupportedBlock     = "Unsupported block type"
	InvalidEncoding      = "Invalid character encoding"
	InvalidIndex         = "Invalid index"
	InvalidInterpolation = "Invalid template interpolation value"
	InvalidType          = "Invalid type specification"
	MultiLineString      = "Invalid multi-line string"
	UnterminatedTemplate = "Unterminated template string"
	DefinitionRequired   = "Argument or block definition required"
)

const unknown = "Unknown "

// Unknown is the summary for a name that nothing declares: Unknown("host").
func Unknown(kind string) string { return unknown + kind }

// IsMisspelt reports whether a body has an argument or block that it cannot have.
func IsMisspelt(d *hcl.Diagnostic) bool {
	return d.Summary == UnknownArgument || d.Summary == UnknownBlock
}

// IsUndeclared reports whether a problem is a name that another file might declare.
func IsUndeclared(d *hcl.Diagnostic) bool {
	return d.Summary == NoSuchHost || (strings.HasPrefix(d.Summary, unknown) && !IsMisspelt(d))
}

// IsMissing reports whether HCL misses a required argument or block.
func IsMissing(d *hcl.Diagnostic) bool {
	block := strings.HasPrefix(d.Summary, "Missing ") && strings.HasSuffix(d.Summary, " block")
	return block || d.Summary == MissingArgument
}

// WrongLabels is the type of the block for which HCL has found too few or too many labels; "" for other problems.
func WrongLabels(d *hcl.Diagnostic) (block string, tooMany bool) {
	tooMany = strings.HasPrefix(d.Summary, "Extraneous label")
	if tooMany || strings.HasPrefix(d.Summary, "Missing ") {
		_, block, _ = strings.Cut(d.Summary, " for ")
	}
	return block, tooMany
}
