#!/bin/bash
# place.sh install|uninstall ROOT: puts out/stage below ROOT, such as /usr/local, or takes it away. Run it by make.
set -euo pipefail
cd "$(dirname "$0")/.."
root=${2/#\~\//$HOME/} stage=out/stage # a shell that is not bash leaves PREFIX=~/.local as it is
[ -n "$root" ] || { echo '== PREFIX is empty' >&2; exit 1; }
share=$root/share
umask 022
completions=(bash:bash-completion/completions/fencepost fish:fish/vendor_completions.d/fencepost.fish zsh:zsh/site-functions/_fencepost)

rm -rf "$share/doc/fencepost" "$share/fencepost" "$share"/man/man1/fencepost{,-*}.1.gz
if [ "$1" = uninstall ]; then
	for each in "${completions[@]}"; do rm -f "$share/${each#*:}"; done
	rm -f "$root/bin/fencepost"
	exit
fi
mkdir -p "$root/bin" "$share"/{man/man1,doc/fencepost,fencepost}
install -m 755 $stage/fencepost "$root/bin/.fencepost.new" # renamed, so that a running process keeps its file
mv -f "$root/bin/.fencepost.new" "$root/bin/fencepost"
cp $stage/man/* "$share/man/man1/"
cp -R $stage/{docs,CHANGELOG.md,LICENSES,fencepost.toml,fencepost.service} "$share/doc/fencepost/"
install -m 644 packaging/monitoring/* "$share/fencepost/"
for each in "${completions[@]}"; do
	mkdir -p "$(dirname "$share/${each#*:}")"
	cp "$stage/completions/${each%%:*}" "$share/${each#*:}"
done
echo "== installed $("$root/bin/fencepost" --version) as $root/bin/fencepost"
