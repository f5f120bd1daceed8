# Prints the rows of several outputs of TestScorecard as one table, with the mean of repeated rows. A figure of the last file
# gets a star if it is over a quarter worse than the best of the other files.
#
# Drawn situations are too many to read, so only those with a star are printed, and then the mean of all. They are small, so a
# difference of up to one second or one shard gets no star.

FNR == 1 {
  label[++files] = FILENAME
  gsub(/^.*\/|\.txt$/, "", label[files])
}

$1 == "drawn" { drawn[$2] = $0; anyDrawn = 1 }

$1 == "row" {
  if (!seen[$2]++) situation[++situations] = $2
  runs[files, $2]++
  runs[files, "mean"]++
  last = NF
  for (c = 3; c <= last; c++) {
    split($c, pair, "=")
    heading[c] = pair[1]
    sum[files, $2, c] += pair[2]
    sum[files, "mean", c] += pair[2]
  }
}

function mean(file, name, c) { return sum[file, name, c] / runs[file, name] }

function worse(name, c,    file, least) {
  least = (name in drawn) && heading[c] != "loads"
  for (file = 1; file < files; file++)
    if (runs[file, name] && mean(files, name, c) > 1.25 * mean(file, name, c) && mean(files, name, c) > mean(file, name, c) + least) return 1
  return 0
}

function starred(name,    c) {
  for (c = 3; c <= last; c++)
    if (worse(name, c)) return 1
  return 0
}

function cell(c, text, mark) { printf " %" (length(heading[c]) < 6 ? 6 : length(heading[c])) "s%s", text, mark }

function line(file, name,    c, format) {
  printf "%-28s %-9s", (file == 1 ? name : ""), label[file]
  for (c = 3; c <= last; c++) {
    format = heading[c] == "loads" ? "%.2f" : heading[c] ~ /_s$/ ? "%.1f" : "%.0f"
    cell(c, sprintf(format, mean(file, name, c)), file == files && worse(name, c) ? "*" : " ")
  }
  print ""
}

END {
  printf "%-28s %-9s", "situation", "run"
  for (c = 3; c <= last; c++) cell(c, heading[c], " ")
  print ""
  if (anyDrawn) situation[++situations] = "mean"
  for (s = 1; s <= situations; s++) {
    name = situation[s]
    if (!runs[files, name] || (name in drawn) && !starred(name)) continue
    if (name in drawn) print drawn[name]
    for (file = 1; file <= files; file++)
      if (runs[file, name]) line(file, name)
  }
  print "* over a quarter worse than the best of the earlier runs"
}
