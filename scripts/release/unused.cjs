/** The executable has this empty module in the place of those that fastify imports but never uses. */
