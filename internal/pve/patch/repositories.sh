# apt_repositories prints "missing NAME" for a repository that lacks a list, and "SECONDS NAME" for one that apt reached so long ago.
# Without the release information apt needs no cache, and names each list that the sources could have. SITE has no password.
apt_repositories() {
  # shellcheck disable=SC2016 # apt replaces these fields
  targets=$(apt-get -o Debug::NoLocking=1 -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= indextargets --no-release-info \
    --format '$(FILENAME) $(METAKEY) $(SITE) $(RELEASE)' 'Created-By: Packages') || return
  last=
  echo "$targets" | while read -r list key repository; do
    [ -n "$key" ] || continue
    # The name of a list is its address, with "_" for each "/".
    base=${list%_*} folders=$key
    while [ "$folders" != "${folders%/*}" ]; do base=${base%_*} folders=${folders%/*}; done
    apt_has_list "$list" "$key" "$base" || echo "missing $repository"
    # apt sets the owner of this file whenever the server answers, also without news.
    if [ "$base" != "$last" ] && [ -e "${base}_InRelease" ]; then
      echo "$(($(date +%s) - $(stat -c %Z "${base}_InRelease"))) $repository"
    fi
    last=$base
  done
}

any_exists() { [ -e "$1" ]; }

# apt_has_list FILE KEY BASE also accepts a list that apt does not fetch: the repository does not offer it, or it is empty.
apt_has_list() {
  ! any_exists "$1"* || return 0
  case $2 in *binary-all/*)
    # Most repositories repeat these packages in each architecture's list.
    any_exists "$3"_*Release || any_exists "$3"_*_Packages*
    return
    ;;
  esac
  for release in "$3_InRelease" "$3_Release"; do
    [ -e "$release" ] || continue
    ! grep -qE " [1-9][0-9]* +$2[[:space:]]*\$" "$release"
    return
  done
  return 1
}
