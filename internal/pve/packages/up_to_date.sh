# Fails unless the package lists offer nothing that an upgrade would install. Otherwise it runs the apt-get in "$@"
# without the lists, which is twenty times as fast, and still finds broken dependencies and automatic removals.
set -e
settings=$(apt-config shell lists Dir::State::lists/d -o APT::Architectures=all)
eval "$settings"

# are_current succeeds if each named package is installed in the version that apt would choose.
are_current() {
	apt-cache policy "$@" | awk -v wanted=$# '
		$1 == "Installed:" { installed = $2 }
		$1 == "Candidate:" && $2 "" == installed "" && installed != "(none)" { current++ }
		END { exit !(wanted > 0 && current == wanted) }'
}

are_current $(dpkg-query -W -f '${db:Status-Status} ${binary:Package}\n' | awk '$1 !~ /^(config-files|not-installed)$/ { print $2 }')

# An upgrade also installs missing essential packages. Searching the lists is faster than asking apt for them.
for compressed in "$lists"*_Packages.*; do
	case $compressed in *.diff_Index) ;; *) [ ! -e "$compressed" ] ;; esac
done
essential=$(grep -h -e '^Package:' -e '^Essential:' "$lists"*_Packages |
	awk '$1 == "Package:" { name = $2; next } $2 != "no" && !seen[name]++ { print name } END { exit !NR }')
# shellcheck disable=SC2086 # a list of words
[ -z "$essential" ] || are_current $essential

exec "$@" -o Dir::State::Lists=/nonexistent -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache=
