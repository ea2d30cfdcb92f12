// Package certificate holds the modules for the certificate of a node's web interface and API.
package certificate

import "github.com/pxrun/pxrun/engine/module"

// All returns the modules of this family.
func All() []module.Module { return []module.Module{acme(), certificate()} }
