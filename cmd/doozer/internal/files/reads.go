package files

// exitRead describes the exit statuses of the verbs that read one path.
const exitRead = `  0   done
  2   any other error
  3   no such file
  64  usage`
