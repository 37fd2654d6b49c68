# Turns the output of the parts of tools/gpu-check into a JSON document and Markdown tables.
# Arguments  the output of cuda/roofline.cc, and then that of the other parts, each as PART.tsv
# Variables  date, sanitizer, checked, failed: about the run;  json, markdown: the files to write
BEGIN { FS = "\t" }
NR == 1 {
  split($1 == "device" ? $0 : "device\tunknown\t?\t?\t?", gpu)
  printf "{\"date\":\"%s\",\"device\":\"%s\",\"architecture\":\"%s\",\"memory\":\"%s\",", \
    date, gpu[2], gpu[3], gpu[4] > json
  printf "\"toolkit\":\"%s\",\"equal\":%d,\"failed\":%d,\"sanitizer\":\"%s\",\"roofline\":[", \
    gpu[5], checked, failed, sanitizer > json
  printf "%s (%s, %s, %s), %s: %d checks passed, %d failed; compute-sanitizer: %s.\n\n", \
    gpu[2], gpu[3], gpu[4], gpu[5], date, checked, failed, sanitizer > markdown
  print "| operation | rate | share of peak | median us | min us | max us | samples |" > markdown
  print "|---|---:|---:|---:|---:|---:|---:|" > markdown
}
/^(FAILED|not run)/ {
  part = FILENAME
  gsub(/.*\/|\.tsv$/, "", part)
  gsub(/\t/, ": ")
  notes = notes "- " part ", " $0 "\n"
  if (/^not run/) not_run = not_run (not_run ? "," : "") "\"" part "\""
  next
}
$1 == "slices" {
  slices = slices (slices ? "," : "") sprintf("\n{\"model\":\"%s\",\"step_s\":%s,", $2, $3) \
    sprintf("\"share_of_time\":%s,\"steps_per_pass\":%s}", $4, $5)
  rows = rows sprintf("| %s | %s s | %.1f %% | %s |\n", $2, $3, 100 * $4, $5)
}
$1 == "steps" {
  steps = steps (steps ? "," : "") \
    sprintf("\n{\"case\":\"%s\",\"starling_us\":%s,\"pytorch_us\":%s}", $2, $3, $4)
  step_rows = step_rows sprintf("| %s | %s | %s |\n", $2, $3, \
    $4 == "null" ? "not installed |" : sprintf("%s | %.2f", $4, $3 / $4))
}
NR > 1 && FILENAME == ARGV[1] {
  printf "%s\n{\"name\":\"%s\",\"unit\":\"%s\",\"rate\":%s,\"of_peak\":%s,", \
    (NR > 2 ? "," : ""), $1, $2, $3, $4 > json
  printf "\"median_us\":%s,\"min_us\":%s,\"max_us\":%s,\"samples\":%s}", $5, $6, $7, $8 > json
  printf "| %s | %s %s | %s | %s | %s | %s | %s |\n", $1, $3, $2, $4, $5, $6, $7, $8 > markdown
}
END {
  printf "],\"slices\":[%s],\"steps\":[%s],\"not_run\":[%s]}\n", slices, steps, not_run > json
  if (steps) printf "\n| local step of | Starling, us | PyTorch, us | ratio |\n%s\n%s", \
    "|---|---:|---:|---:|", step_rows > markdown
  if (rows) printf "\n| slices of | step | share of the time | steps per pass |\n%s\n%s", \
    "|---|---:|---:|---:|", rows > markdown
  if (notes) printf "\n%s", notes > markdown
}
