@rem The npm scripts start with "exec", so that a POSIX shell passes signals on to Node.
@rem cmd.exe has no such command. It finds this file instead, which runs its arguments.
@%*
