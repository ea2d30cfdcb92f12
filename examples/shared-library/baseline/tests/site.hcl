# The site for the library's tests.

library "base" { source = ".." }

host "one" { address = "198.51.100.41" }
